package vm

import (
	"strings"
	"testing"
)

func init() {
	image.Packages = append(image.Packages, "docker.io", "apparmor", "podman", "crun", "catatonit", "tar")
	// Agents find an engine only in this test.
	image.Files["/etc/systemd/system/gpus.service.d/engines.conf"] = `[Service]
ExecStart=-/bin/sh -c 'mkdir -p /opt/engines && mv /usr/bin/docker /usr/bin/podman /opt/engines'
`
	// The kernel of the guest has no modules, so no overlay file system and no bridge.
	image.Files["/etc/containers/storage.conf"] = "[storage]\ndriver = \"vfs\"\nrunroot = \"/run/containers/storage\"\ngraphroot = \"/var/lib/containers/storage\"\n"
}

func TestAContainerCountsForItsLease(t *testing.T) {
	const dockerd = `systemd-run --quiet --collect --unit engine -p Type=notify -p Delegate=yes \
		dockerd --group root --storage-driver vfs --bridge none --iptables=false --ip-forward=false --exec-opt native.cgroupdriver=`
	for _, engine := range []struct{ name, program, start string }{
		{"docker with systemd", "docker", dockerd + "systemd"},
		{"docker with cgroupfs", "docker", dockerd + "cgroupfs"},
		{"podman", "podman", ""},
	} {
		t.Run(engine.name, func(t *testing.T) {
			h := useHost(t)
			t.Cleanup(func() {
				h.run(`for job in $(rc ps -o name); do rc kill $job || true; rc wait $job || true; done
					systemctl stop engine || true; rm /usr/bin/` + engine.program + `
					cp /root/agent.yaml /etc/rc; systemctl restart rcd-agent`)
				h.until("rc retire --yes box:cpu")
			})
			h.run("ln /opt/engines/" + engine.program + " /usr/bin\n" + engine.start)
			h.run(`programs="/usr/local/bin/load /bin/bash"
				mkdir /tmp/image; cp --dereference --parents $programs $(ldd $programs | grep -o '/lib[^ ]*' | sort -u) /tmp/image
				tar -cf /tmp/image.tar --mode a+rX -C /tmp/image .
				` + engine.program + ` import /tmp/image.tar localhost/load`)
			h.configure("devices: [gpu0, gpu1, gpu2, gpu3, cpu]") // the engines have no runtime for GPUs
			h.boundMemory()
			const flags = "--image localhost/load -d box:cpu"
			large := h.fill("-d box:gpu0,box:gpu1", 80)
			h.until("rc run --no-wait --select container -- true")
			if out := h.run("rc run " + flags + " -- bash -c : 2>&1"); strings.Contains(out, "may not be enforced") {
				t.Errorf("a healthy job prints: %s", out)
			}

			// A program that allocates from its start, in one process after the other. The kernel stalls each process
			// separately, so many at once can use up the 12 MiB above the stall before an emulated guard has run. A few
			// large ones can have their memory before the shim has moved them.
			h.wantVictim(h.submit(flags, "for i in {1..40}; do read < <(load memory 8); done"), "44 MiB")
			h.wantRunning(large)

			outer := h.submit(flags, `trap 'exit 7' TERM; echo running; until [ -e /home/rc-job/go ]; do :; done; load memory 40 & wait`)
			h.until("rc describe -o json " + outer + ` | grep '"state": *"running"'; systemctl daemon-reload; touch /home/rc-job/go`)
			h.awaitOutput(outer, "filled")
			h.run("(rc exec " + outer + " -- load memory 1 >/tmp/inner 2>&1 </dev/null &)")
			h.until(`grep filled /tmp/inner
				[ $(for pid in $(pgrep -x load); do grep -o "/leases/` + strings.TrimPrefix(outer, "j-") + `-" /proc/$pid/cgroup; done | wc -l) = 2 ]`)
			h.run("rc kill " + outer)
			job := h.wait(outer)
			if job.ExitCode == nil || *job.ExitCode != 7 || job.Used == nil || job.Used.PeakHostBytes < 40*mib || job.Used.PeakHostBytes > 56*mib {
				t.Errorf("%s, exit code %v, used %+v", job.Message, job.ExitCode, job.Used)
			}
			h.until(`[ $(find /sys/fs/cgroup/system.slice/rcd-jobs.service/leases -mindepth 1 -type d | wc -l) = 2 ]`)

			// systemd can remove the empty cgroups while the engine starts the container.
			h.run(`rm /usr/bin/` + engine.program + `; cat >/usr/bin/` + engine.program + ` <<'END'
#!/bin/sh
leases=/sys/fs/cgroup/system.slice/rcd-jobs.service/leases
[ "$1" != start ] || rmdir $leases/*/rc-* $leases/*/ 2>/dev/null
exec /opt/engines/` + engine.program + ` "$@"
END
				chmod +x /usr/bin/` + engine.program)
			unconfined := h.submit(flags+" --mem 16M --max-runtime 2m", "exec load memory 32")
			if job := h.wait(unconfined); job.Code != "out_of_memory" || !strings.Contains(job.Message, "limit of 16 MiB") {
				t.Errorf("without its cgroup, the job ended with %s: %s", job.Code, job.Message)
			}
			h.run("rc logs " + unconfined + " 2>&1 | grep 'may not be enforced'")
		})
	}
}

func TestARebootStopsAContainerBeforeItsEngine(t *testing.T) {
	h := useHost(t)
	t.Cleanup(func() { h.run("systemctl stop docker; rm -f /usr/bin/docker") })
	h.run(`cat >/run/systemd/system/docker.service <<'END'
[Service]
Type=notify
Delegate=yes
KillMode=process
Environment=PATH=/tmp/toolkit:/usr/bin:/usr/sbin
ExecStart=dockerd --group root --storage-driver vfs --bridge none --iptables=false --ip-forward=false --shutdown-timeout 1
END
		mkdir /tmp/toolkit; ln -s /bin/true /tmp/toolkit/nvidia-container-runtime-hook
		ln /opt/engines/docker /usr/bin; systemctl daemon-reload; systemctl start docker
		programs="/bin/bash /bin/sleep"
		mkdir /tmp/saver; cp --dereference --parents $programs $(ldd $programs | grep -o '/lib[^ ]*' | sort -u) /tmp/saver
		tar -cf /tmp/image.tar --mode a+rX -C /tmp/saver .
		docker import /tmp/image.tar localhost/saver`)
	h.configure("kill_grace: 60s")
	const flags = "--image localhost/saver -d box:gpu0"
	h.until("rc run --no-wait " + flags + " -- bash -c :")
	id := h.submit(flags, `trap 'sleep 15; echo saved >checkpoint; exit 0' TERM; echo running; sleep 1000 & wait`)
	h.awaitOutput(id, "running")
	h.reboot()
	if job := h.wait(id); job.State != "killed" || job.Origin != "host" || job.ExitCode == nil || *job.ExitCode != 0 {
		t.Errorf("the job: %+v", job)
	}
	h.run("grep saved /home/rc-job/checkpoint")
	h.awaitReady()
}
