// The page of `swarmctl ui`.

import './style/colours.css'
import './style/base.css'
import './style/shell.css'
import './style/parts.css'
import './style/board.css'
import './style/stack.css'
import './style/service.css'
import { render } from 'preact'
import { Shell } from './shell/shell.tsx'

render(<Shell />, document.body)
