#!/bin/bash
# neighbour.sh NAME NUMBER GPUS creates and boots another machine inside the guest: a container with its own
# systemd, accounts and files, at the address 10.0.0.NUMBER. The guest must not have rc yet.
set -eu
name=$1 number=$2 gpus=$3
root=/machines/$name
mkdir -p $root/{home,tmp}
cp --archive --link /usr /bin /sbin /lib /lib64 /home $root
cp --archive /etc /var /root $root
echo $name >$root/etc/hostname
echo $number >$root/etc/number
printf '%032x\n' $number >$root/etc/machine-id
sed -i "s/^127.0.1.1 .*/127.0.1.1 $name/" $root/etc/hosts
rm $root/etc/systemd/system/multi-user.target.d/guest.conf
if [ $gpus = false ]; then
	rm -f $root/etc/systemd/system/multi-user.target.d/gpus.conf $root/usr/lib/x86_64-linux-gnu/lib{nvidia-ml,cuda}.so.1
fi
systemd-run --quiet --unit $name -p Type=notify -p TimeoutStartSec=5min -p Delegate=yes -E SYSTEMD_SECCOMP=0 \
	systemd-nspawn --quiet --directory $root --boot --notify-ready=yes --keep-unit --register=no --capability=all \
	--network-bridge=host0 --link-journal=no --resolv-conf=off --timezone=off \
	systemd.unit=multi-user.target systemd.mask=getty.target
pgrep -P "$(systemctl show --value -p MainPID $name)" >$root.pid
