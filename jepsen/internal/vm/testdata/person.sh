#!/bin/bash
# Does what Debian's installer would, and creates ann, who may use sudo. In her home directory, "rc" has the programs
# where scripts/build writes them, and "project" has her program.
set -eu
pwconv
grpconv
groupadd --force sudo
useradd --create-home --shell /bin/bash --groups sudo ann
useradd --create-home --shell /bin/bash bob
echo '%sudo ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/sudo
touch /var/lib/dpkg/status
mkdir /usr/local/sbin
cd /home/ann
mkdir rc project
mv /release/bin rc
mv /release/*.deb .
cat >project/train.py <<'END'
import os, pwd
print("trained on", os.uname().nodename, "as", pwd.getpwuid(os.getuid()).pw_name, "with", os.environ["CUDA_VISIBLE_DEVICES"])
END
chown -R ann: .
chmod 700 . # as on RHEL
