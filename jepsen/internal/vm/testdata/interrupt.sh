#!/bin/bash
# Stands in /usr/local/sbin for a program that rcd init runs. After each command that has not run before, it sends
# rcd init the signal in /root/signal. systemctl show and useradd -D change nothing, so they do not count.
PATH=/usr/sbin:/usr/bin
command="${0##*/} $*"
"${0##*/}" "$@" || exit
if [ "$1" != show ] && [ "$1" != -D ] && grep -qzx init /proc/$PPID/cmdline && ! grep -qsxF "$command" /root/interrupted; then
	echo "$command" >>/root/interrupted
	kill -s "$(</root/signal)" $PPID
fi
