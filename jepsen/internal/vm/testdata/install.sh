#!/bin/bash
# Sets up a cluster of one controller and one host, both with the shipped units.
set -eu
printf '%s\n' rcd:x:200:200::/:/bin/false rc-job:x:1000:1000::/home/rc-job:/bin/sh >>/etc/passwd
printf '%s\n' rcd:x:200: rc-job:x:1000: >>/etc/group
install -d -o rc-job -g rc-job /home/rc-job
mkdir -p /etc/rc
umask 077
. <(rcd secrets)
address=127.0.0.1:7400 admin=admin-token-of-the-guest agent=agent-token-of-the-guest
cat >/etc/rc/serve.env <<END
RCD_CLUSTER_KEY=$RCD_CLUSTER_KEY
RC_TOKENS=$admin:admin,$agent:agent
RCD_SERVE_ARGS=--id c1 --listen $address --bootstrap-expect 1 --join c1=$address
END
cat >/etc/rc/agent.yaml <<END
controllers: [$address]
token: $agent
ca_pin: $RC_CA_PIN
run_as: rc-job
devices: auto
cpu_slots: 0
END
cp /etc/rc/agent.yaml /root/agent.yaml
echo "export RC_CONTROLLER=$address RC_TOKEN=$admin RC_CA_PIN=$RC_CA_PIN" >/root/client.env
systemctl enable --now rcd-serve rcd-agent
