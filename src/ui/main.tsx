import './style/base.css'
