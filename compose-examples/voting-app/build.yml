# Builds the voting app from its sources, and needs no registry:
#
#   swarmctl stack deploy --build -c docker-stack.yml -c build.yml vote
services:
  vote:
    build: { context: ., target: vote, args: [VERSION] }
  worker:
    build: { context: ., target: worker }
  result:
    build: { context: ., target: result }
