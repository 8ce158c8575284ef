package vm

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"rcd/docs"
	"rcd/model"
	"rcd/wire"
)

var labPackages = slices.Concat(freshPackages, []string{
	kernelPackage, "netbase", "nfs-kernel-server", "autofs", "slapd", "libnss-ldapd", "nslcd", "podman", "crun", "catatonit", "tar",
})

// labImage is freshImage with the servers of a lab, Podman, and the kernel's modules. See testdata/lab.sh.
func labImage() (Image, error) {
	lab, err := freshImage()
	if err != nil {
		return Image{}, err
	}
	lab.Packages = labPackages
	lab.Copies = maps.Clone(lab.Copies)
	lab.Copies["/root/lab.sh"] = "testdata/lab.sh"
	lab.Copies["/root/train.py"] = "testdata/train.py"
	return lab, nil
}

// lab is a guest of labImage. Only root and eve have their homes on the local disk.
type lab struct{ root, ann, bob, eve *host }

// onLaptop is a command prefix with which root runs a command as ann, as if on her laptop: it uses
// no network share.
const onLaptop = "cd /local/laptop/project; HOME=/local/laptop setpriv --reuid ann --regid ann --init-groups "

func bootLab(t *testing.T) lab {
	t.Helper()
	root := bootPrepared(t, labImage, "/root/lab.sh")
	l := lab{root, root.as("ann"), root.as("bob"), root.as("eve")}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(root.try("journalctl -n 60 -o short-monotonic -u 'rcd-*' -u autofs; timeout 20 rc status || true; timeout 20 rc ps").Output)
		}
	})
	// Without these properties, the tests would prove nothing.
	root.wantFailure("grep -E '^(ann|bob|eve|lab):' /etc/passwd /etc/group")
	root.want("findmnt /home", "autofs")
	l.ann.want("findmnt --target .", "nfs4", "hard")
	root.wantFailure("ls /home/ann", "Permission denied")
	return l
}

// labGuide returns the commands in the code blocks of a section of the guide.
func labGuide(t *testing.T, title string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operate/lab.md")
	if err != nil {
		t.Fatal(err)
	}
	var script string
	for _, section := range docs.Sections(string(page)) {
		for _, step := range section.Steps {
			if section.Title == title && !step.Sentence {
				script += step.Text
			}
		}
	}
	if script == "" {
		t.Fatalf("the guide has no commands under %q", title)
	}
	return script
}

func TestEachChoiceThatInitPrintsInALabWorks(t *testing.T) {
	for choice, account := range map[string]string{"submitter": "ann", "per-user": "rc-ann"} {
		t.Run(choice, func(t *testing.T) {
			ann := bootLab(t).ann
			var refusal Result
			// As ann, because root cannot search her home.
			ann.wantUnchanged(strings.Replace(traces, " ~/.config ", " ", 1)+"\nfind ~ | sort; sudo useradd -D", func() {
				refusal = ann.try(initFromClone)
			})
			ann.wantTexts(initFromClone, refusal.Output, []string{"automounter", "Nothing was changed"})
			if refusal.Code == 0 {
				t.Fatal("rcd init succeeded")
			}
			ann.want("cd ~/rc; "+ann.printed(refusal.Output, `(?m)^ +sudo .*--run-as `+choice+`$`), "CUDA test: passed")
			// An empty --setup saves the minute in which an emulated guest builds a Python environment.
			ann.want(`cd project; rc init; rc run --setup '' sh -c 'echo "ran as $(id -un)." | tee result'; cat result`, "ran as "+account+".")
		})
	}
}

func TestALabFollowsItsGuide(t *testing.T) {
	l := bootLab(t)
	l.ann.want(labGuide(t, "Check each host"), "/home/bob")
	l.ann.want("chmod -R go= rc; cd rc\n"+labGuide(t, "Install rc"), "CUDA test: passed")
	l.bob.want(l.ann.invite(labGuide(t, "Invite a colleague"))+"\nrc run -- sh -c 'id; pwd'", "(bob)", "(lab)", "/home/bob")
	l.bob.wantFailure("rc run -- ls /home/ann", "Permission denied")
	l.eve.run("rc login " + l.root.code("client", "eve"))
	l.root.run("install -d -o ann /local/laptop")
	l.ann.run("mkdir /local/laptop/project; cp -r .config /local/laptop; cp project/train.py /local/laptop/project")

	l.trainIntoTheShare()
	l.automountBelowAVolume()
	l.runAContainer()
	l.surviveAnOutage()
	l.reboot()
}

// wantCheckpoints checks that ann can read the checkpoints of testdata/train.py on the share, that
// she owns them, and that they are complete. It then deletes them as her.
func (l lab) wantCheckpoints(steps int) {
	l.ann.t.Helper()
	l.ann.run(fmt.Sprintf(`cd /nfs/lab/ann/yolo
		for step in $(seq %d); do
			yes $step | head -n 10000 | cmp - /srv/lab/ann/yolo/step-$step.pt # on the server's disk
			cmp step-$step.pt /srv/lab/ann/yolo/step-$step.pt
			[ -O step-$step.pt ]
			rm step-$step.pt
		done
		! ls | grep .`, steps))
}

func (l lab) trainIntoTheShare() {
	l.ann.want("cd project\n"+labGuide(l.ann.t, "Train into a volume on the share"), "labels: cat", "trained as ann", "step-3.pt")
	l.wantCheckpoints(3)
}

// expireDataset unmounts /datasets/coco, as the automounter does after ten idle minutes.
func (l lab) expireDataset() {
	l.root.t.Helper()
	l.root.run("umount /datasets/coco; ! grep ' /datasets/coco nfs4 ' /proc/mounts")
}

func (l lab) automountBelowAVolume() {
	l.expireDataset()
	l.ann.want("cd project; rc run cat data/coco/labels", "cat\n", "automounted")
}

func (l lab) runAContainer() {
	l.root.run(`programs="/bin/bash /bin/cat /bin/id"
		mkdir /tmp/image; cp --dereference --parents $programs $(ldd $programs | grep -o '/lib[^ ]*' | sort -u) /tmp/image
		tar -cf /tmp/image.tar --mode a+rX -C /tmp/image .
		podman import /tmp/image.tar localhost/shell
		sed -i 's/^devices:.*/devices: [gpu0, gpu1, gpu2, gpu3, cpu]/' /etc/rc/agent.yaml # Podman has no runtime for the mock GPUs
		systemctl restart rcd-agent`)
	l.root.until("rc devices --select container | grep box:cpu")
	l.expireDataset()
	const script = `echo "$(id -u) in $PWD read $(cat data/coco/labels)" >out/container; [ -e train.py ]; echo "synced back" >note`
	l.ann.want("cd project; rc run --setup '' -d box:cpu --image localhost/shell -- bash -ec "+quote(script)+`
		cat note /nfs/lab/ann/yolo/container; rm /nfs/lab/ann/yolo/container`, "synced back", "20001 in /home/ann/project read cat")
}

// lastStep returns the number of the last checkpoint that a training job has reported. Only ann can
// read the log, and her home may be unavailable, so lastStep uses onLaptop.
func (l lab) lastStep(job string) int {
	l.root.t.Helper()
	return l.root.number(onLaptop + "rc logs " + job + " 2>&1 | grep -c ^saved")
}

// wantState waits for the end of jobs, and checks their state.
func (l lab) wantState(state string, ids ...string) {
	l.root.t.Helper()
	for _, id := range ids {
		if job := l.root.wait(id); string(job.State) != state {
			l.root.t.Errorf("%s is %s, want %s: %s", id, job.State, state, job.Message)
		}
	}
}

func (l lab) surviveAnOutage() {
	t, root, eve := l.root.t, l.root, l.eve
	eve.run("mkdir /nfs/lab/eve project")
	training := l.ann.stdout("cd project; rc run --detach python3 train.py 10000")
	reader := eve.submit("", "echo running; while :; do stat -f /nfs/lab >/dev/null; sleep 1; done")
	writer := eve.submit("", "exec 3>/nfs/lab/eve/log; echo running; while :; do echo line >&3; sleep 1; done")
	l.ann.awaitOutput(training, "saved 2")
	eve.awaitOutput(reader, "running")
	eve.awaitOutput(writer, "running")
	l.expireDataset()
	const agent = "systemctl show -p InvocationID rcd-agent"
	agentBefore := root.run(agent)
	root.run("systemd-run --quiet --unit events -E HOME=/root -p StandardOutput=file:/tmp/events rc events")

	t.Log("the server stops")
	root.run("systemctl stop nfs-server")
	const submit = "cd project; rc run --detach --mirror "
	needsShare := eve.stdout(submit + "--volume out=/nfs/lab/eve -- sh -c 'echo waited >out/result'")
	needsAutomount := eve.stdout(submit + "--volume data=/datasets/coco:ro -- cat data/labels")
	needsHome := root.stdout(onLaptop + "rc run --detach -- ls /home/ann/project")
	unwanted := eve.stdout(submit + "--volume out=/nfs/lab/eve -- true")
	for _, id := range []string{needsShare, needsAutomount, needsHome, unwanted} {
		poll.True(t, id+" waits for the file server", func() bool {
			job := root.job(id)
			return job.State == "queued" && slices.ContainsFunc(job.RefusedBy, func(r wire.Refusal) bool { return r.Cause == "no_response" })
		})
	}
	blockedAt := l.lastStep(training)
	eve.want("rc run -- echo started without the share", "started without the share")
	for _, id := range []string{unwanted, reader, writer} {
		eve.run("rc kill " + id)
	}
	l.wantState("killed", unwanted, reader) // the kernel keeps the writer until its data is on the server
	root.want("set +e\n"+labGuide(t, "When a file server is down"), "not responding", "/nfs/lab", needsShare)
	root.run(fmt.Sprint("sleep ", model.DefaultSettings().UnknownSilenceMS/1000)) // long enough to notice a silent host
	root.wantRunning(training)
	if step := l.lastStep(training); step != blockedAt {
		t.Errorf("the training went from step %d to %d without its file server", blockedAt, step)
	}

	t.Log("the server returns")
	root.run("systemctl start nfs-server")
	l.ann.awaitOutput(training, fmt.Sprint("saved ", blockedAt+2))
	root.run("touch /tmp/finish")
	l.wantState("succeeded", training, needsShare, needsAutomount, needsHome)
	l.wantState("killed", writer)
	root.run("rm /tmp/finish")
	l.wantCheckpoints(l.lastStep(training))
	eve.want("cat /nfs/lab/eve/result", "waited")
	root.until("rc status")
	events := root.run("cat /tmp/events")
	if !strings.Contains(events, training+" succeeded") || strings.Contains(events, "unknown") {
		t.Errorf("want the end of %s, and no device in the state unknown:\n%s", training, events)
	}
	if root.run(agent) != agentBefore {
		t.Error("the agent has restarted")
	}
}

// reboot reboots the guest, and submits the first job with onLaptop, so that only the job itself
// triggers the automounter.
func (l lab) reboot() {
	l.root.reboot()
	l.root.until("systemctl is-active autofs")
	l.root.wantFailure("grep ' nfs4 ' /proc/mounts")
	l.root.want(onLaptop+"rc run --mirror --volume data=/datasets:ro --volume out=/nfs/lab/ann/yolo python3 train.py", "labels: cat", "trained as ann")
	l.wantCheckpoints(3)
}
