# The configuration of the agent in compose.yaml. All keys: docs/reference/agent-yaml.md
controllers: [c1:7400, c2:7400, c3:7400]
run_as: per-user
devices:
  - {name: gpu0, kind: simulated}
  - {name: gpu1, kind: simulated}
