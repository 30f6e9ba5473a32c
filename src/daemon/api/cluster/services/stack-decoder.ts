// Decodes requests to plan a stack.

import type {
  ExternalNames,
  WantedNetwork,
  WantedPayload,
  WantedService,
  WantedStack,
} from '../../../../api/stacks/stack-plan.ts'
import { always, flag, labels, list, object, text, texts } from '../../../../api/validation/decode.ts'
import {
  configReference,
  driver,
  secretReference,
  serviceSpecDecoder,
} from '../../../../api/validation/service-decoder.ts'
import { containerName } from './release-decoder.ts'

const network = object<WantedNetwork>({
  Name: always(text, ''),
  Driver: text,
  Options: labels,
  IPAM: object({
    Driver: text,
    Config: list(object({ Subnet: text, IPRange: text, Gateway: text, AuxiliaryAddresses: labels })),
  }),
  Internal: flag,
  Attachable: flag,
  EnableIPv6: flag,
  Labels: labels,
})

const payload = object<WantedPayload>({
  Name: always(text, ''),
  Labels: labels,
  Digest: always(text, ''),
  Driver: driver,
  Templating: driver,
})

const service = object<WantedService>({
  Spec: always(serviceSpecDecoder, {}),
  Secrets: always(list(secretReference), []),
  Configs: always(list(configReference), []),
  KeepImage: always(flag, false),
  KeepScale: flag,
  ContainerName: containerName,
})

export const wantedStackDecoder = object<WantedStack>({
  Networks: always(list(network), []),
  Secrets: always(list(payload), []),
  Configs: always(list(payload), []),
  Services: always(list(service), []),
  External: object<ExternalNames>({ Secrets: always(texts, []), Configs: always(texts, []) }),
  Prune: always(flag, false),
  StartEnded: flag,
  Folders: texts,
})
