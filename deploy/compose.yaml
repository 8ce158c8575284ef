# Three controllers, and an agent with two simulated devices. See README.md.

services:
  c1: &controller
    image: ${RC_IMAGE:-rc}
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: [serve, --data, /var/lib/rcd, --bootstrap-expect, "3", --join, "c1=c1:7400,c2=c2:7400,c3=c3:7400"]
    hostname: c1 # its ID
    environment:
      RCD_CLUSTER_KEY: ${RCD_CLUSTER_KEY:?create the file .env, see README.md}
      RC_TOKENS: ${RC_AGENT_TOKEN}:agent
    volumes: ["c1:/var/lib/rcd"]
    healthcheck:
      test: [CMD, rc, raft, status]
    restart: unless-stopped
  c2:
    <<: *controller
    hostname: c2
    volumes: ["c2:/var/lib/rcd"]
  c3:
    <<: *controller
    hostname: c3
    volumes: ["c3:/var/lib/rcd"]

  agent:
    image: ${RC_IMAGE:-rc}-agent
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      args:
        BASE: ${RC_AGENT_BASE:-ubuntu:24.04} # with the programs of your jobs
        RCD: rcd
        OWNER: "0:0" # only root can give each user an account
    command: [agent]
    hostname: box
    environment:
      RC_TOKEN: ${RC_AGENT_TOKEN}
      RC_CA_PIN: ${RC_CA_PIN}
    volumes:
      - agent:/var/lib/rc-agent
      - files:/var/lib/rc-agent-files
      - homes:/home
      - ./agent.yaml:/etc/rc/agent.yaml:ro
    cap_add: [SYS_PTRACE] # to find the processes of jobs, which belong to other accounts
    init: true # ends the processes that jobs leave behind
    restart: unless-stopped

volumes:
  c1:
  c2:
  c3:
  agent:
  files:
  homes:
