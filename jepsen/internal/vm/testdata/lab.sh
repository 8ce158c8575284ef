#!/bin/bash
# Makes a fresh guest a lab's machine, and also the lab's servers, which it reaches over the loopback interface:
#
#   ann, bob        accounts in LDAP (slapd and nslcd). ann may use sudo.
#   eve             another one, whose home is on the local disk
#   /home/NAME      private homes, automounted
#   /nfs/lab        a share for the group lab, automounted
#   /datasets       a local directory, in which coco is automounted
#
# The kernel's NFS server exports them from /srv, with root squash. Mounts are hard, as by default.
set -eu
depmod
pwconv
grpconv
mkdir -p /usr/local/sbin /var/lib/ldap /etc/systemd/system/autofs.service.d
systemd-sysusers
rm -rf /var/run
ln -s /run /var/run

cat >/etc/ldap/slapd.conf <<'END'
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
loglevel none
database mdb
suffix dc=lab
directory /var/lib/ldap
END
group() { printf '%s\n' "dn: cn=$1,dc=lab" 'objectClass: posixGroup' "cn: $1" "gidNumber: $2" "${@:3}" ''; }
person() {
	group "$1" "$2"
	printf '%s\n' "dn: uid=$1,dc=lab" 'objectClass: account' 'objectClass: posixAccount' "uid: $1" "cn: $1" \
		"uidNumber: $2" "gidNumber: $2" "homeDirectory: $3" 'loginShell: /bin/bash' ''
}
{
	printf '%s\n' 'dn: dc=lab' 'objectClass: domain' 'dc: lab' ''
	person ann 20001 /home/ann
	person bob 20002 /home/bob
	person eve 20003 /local/eve
	group lab 20000 'memberUid: ann' 'memberUid: bob' 'memberUid: eve'
} | slapadd -f /etc/ldap/slapd.conf
printf '%s\n' 'uri ldap://127.0.0.1' 'base dc=lab' >/etc/nslcd.conf
printf '%s\n' 'passwd: files ldap' 'group: files ldap' 'hosts: files' 'automount: files' >/etc/nsswitch.conf
echo 'ann ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann

# Debian has only init scripts for these two.
cat >/etc/systemd/system/slapd.service <<'END'
[Service]
Type=forking
ExecStart=/usr/sbin/slapd -f /etc/ldap/slapd.conf -h ldap://127.0.0.1
END
cat >/etc/systemd/system/nslcd.service <<'END'
[Unit]
Wants=slapd.service nss-user-lookup.target
After=slapd.service
Before=nss-user-lookup.target
[Service]
Type=forking
RuntimeDirectory=nslcd
ExecStart=/usr/sbin/nslcd
[Install]
WantedBy=multi-user.target
END

mkdir -p /srv/{home/{ann/{rc,project},bob},lab,coco} /datasets /var/lib/nfs/{sm,sm.bak,v4recovery}
touch /var/lib/nfs/{etab,rmtab}
mv /release/bin /srv/home/ann/rc
mv /root/train.py /srv/home/ann/project
echo cat >/srv/coco/labels
chown -R 20001:20001 /srv/home/ann
chown -R 20002:20002 /srv/home/bob
chmod 700 /srv/home/*
install -d -o 20003 -g 20003 /local/eve
chgrp 20000 /srv/lab
chmod 2770 /srv/lab
echo '/srv 127.0.0.1(rw,root_squash,no_subtree_check,fsid=0)' >/etc/exports
# After a restart, the server would refuse to open files for 90 seconds.
printf '%s\n' '[nfsd]' 'vers3=n' 'grace-time=10' 'lease-time=10' >/etc/nfs.conf

# Without the port, the automounter would bypass a server on its own machine with bind mounts.
printf '%s\n' '/home /etc/auto.home' '/nfs /etc/auto.nfs' '/- /etc/auto.direct' >/etc/auto.master
echo '* -fstype=nfs4,port=2049 127.0.0.1:/home/&' >/etc/auto.home
echo 'lab -fstype=nfs4,port=2049 127.0.0.1:/lab' >/etc/auto.nfs
echo '/datasets/coco -fstype=nfs4,port=2049 127.0.0.1:/coco' >/etc/auto.direct
# A server on another machine would outlast the shutdown of this one.
printf '%s\n' '[Unit]' 'After=nfs-server.service nslcd.service' >/etc/systemd/system/autofs.service.d/servers.conf

modprobe autofs4
systemctl mask --quiet rpcbind.socket rpcbind rpc-statd rpc-statd-notify # only NFS 3 needs these
systemctl enable --quiet nslcd nfs-server autofs
systemctl start nslcd nfs-server autofs
