package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/image"
)

// stepScript begins the scripts of srun. await waits for files, and try also prints the exit code.
const stepScript = `#!/usr/bin/bash
PATH=$PATH:/usr/bin
await() { for file; do until [ -e $file ]; do sleep 0.02; done; done; }
try() { "$@"; echo "exit $?"; }
export -f await
`

// stepStopped has two tasks that print each signal. They exit when the file go exists, if they have got SIGTERM.
const stepStopped = stepScript + `[ "$SLURM_RESTART_COUNT" ] && exit
srun -o task-%t -e none bash -c 'for s in INT USR1 USR2 TERM; do trap "echo $s; : >$s$SLURM_PROCID" $s; done
	: >up$SLURM_PROCID; await TERM$SLURM_PROCID go; echo last' &
await up0 up1
echo $! >ready
wait $!
echo "exit $?"`

// prints runs a script that must succeed, and compares its stdout.
func (c *Cluster) prints(t *testing.T, script, want string, options ...string) *batchJob {
	t.Helper()
	j := submitBatch(t, c, stepScript+script, append([]string{"-e", "err"}, options...)...)
	j.ends("succeeded")
	if got := j.file(""); got != want {
		t.Errorf("the output:\n%s\nwant:\n%s\nstderr:\n%s", got, want, j.file("err"))
	}
	return j
}

// await waits for files in the directory of the job.
func (j *batchJob) await(names ...string) {
	j.t.Helper()
	for _, name := range names {
		j.Eventually(name, func() error { _, err := os.Stat(filepath.Join(j.dir, name)); return err })
	}
}

// stoppedOnce lets the tasks of stepStopped exit, and checks their signals.
func (j *batchJob) stoppedOnce(state, signals string) {
	j.t.Helper()
	j.await("TERM0", "TERM1")
	j.MustRC("whoami") // a request takes as long as a second signal
	writeText(j.t, filepath.Join(j.dir, "go"), "")
	logs := j.ends(state)
	j.want("the tasks", j.file("task-0")+j.file("task-1"), strings.Repeat(signals+"last\n", 2))
	j.want("last lines in rc logs", fmt.Sprint(strings.Count(logs, "last\n")), "2")
}

func TestSrunStartsTasksInsideItsJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 6, Slots: 8})
	c.AddHost("far", 12)
	for name, test := range map[string]func(t *testing.T){
		"variables": func(t *testing.T) {
			c.prints(t, `export MASTER_PORT=1234 OWN=$'a\n\xff'
				task='echo $SLURM_PROCID/$SLURM_NTASKS $SLURM_LOCALID $SLURM_NODEID/$SLURM_NNODES $NODE_RANK/$NNODES$PET_NNODES $MASTER_PORT $SLURM_STEP_ID \
					$([ $SLURMD_NODENAME = ${RC_DEVICE%%:*} -a $SLURM_JOB_ID = $0 -a "$OWN" = "$1" ] && command -v scontrol | wc -l)'
				srun sh -c "$task" $SLURM_JOB_ID "$OWN" | sort
				srun -N1 -n1 -w ${SLURM_JOB_NODELIST#*,} sh -c "$task" $SLURM_JOB_ID "$OWN"
				SLURM_NTASKS=1 srun --export=NEW=new sh -c 'echo "$NEW$OWN" $MASTER_PORT'
				srun -n1 -r1 srun -N2 -n2 printenv SLURM_NODEID | sort`,
				"0/3 0 0/2 0/2 1234 0 1\n1/3 1 0/2 0/2 1234 0 1\n2/3 0 1/2 1/2 1234 0 1\n0/1 0 0/1 1/2 1234 1 1\nnew 1234\n0\n1\n", "-N", "2", "--gpus-per-node", "1", "-n", "3")
		},
		"exported secrets": func(t *testing.T) {
			const token, key = "hf_4f1c9a7e5b2d8c3a", "b3BlbnNzaC1rZXk line\ndjEAAAAABG5vbmU line"
			stars := strings.Repeat("*", len(token))
			j := c.prints(t, `echo $HF_TOKEN $SHORT_KEY $LABEL_KEY; printf ${HF_TOKEN:0:6}; echo between >&2; echo ${HF_TOKEN:6}
				srun printenv HF_TOKEN; srun -o task-%t printenv HF_TOKEN; srun -n1 -N1 -l printenv SSH_KEY; printf hf_4f`,
				token+" 1234567 large-model\n"+strings.Repeat(token+"\n", 3)+"0: b3BlbnNzaC1rZXk line\n0: djEAAAAABG5vbmU line\nhf_4f",
				"-N", "2", "--gpus-per-node", "1", "--export", "ALL,SHORT_KEY=1234567,LABEL_KEY=large-model,HF_TOKEN="+token+",SSH_KEY="+key)
			j.wantFile("task-1", token+"\n")
			logs := j.ends("succeeded")
			for part, count := range map[string]int{token: 0, " line": 0, stars: 8, " 1234567 large-model\n": 1, "hf_4f": 1} {
				j.want(fmt.Sprintf("number of %q in %q", part, logs), fmt.Sprint(strings.Count(logs, part)), fmt.Sprint(count))
			}
			j = submitBatch(t, c, "echo $HF_TOKEN >&2", "-e", "/dev/stdout", "--export", "ALL,HF_TOKEN="+token)
			j.want("rc logs", j.ends("succeeded"), stars+"\n")
		},
		"TMPDIR": func(t *testing.T) {
			const script = `usable='[ -d "$TMPDIR" -a -w "$TMPDIR" ] && echo usable'
				bash -c "$usable"
				srun bash -c "$usable"
				srun --export=NONE /usr/bin/bash -c "$usable"
				TMPDIR=/only/on/the/first/host srun bash -c "$usable"
				TMPDIR=$PWD/new srun bash -c '[ -d "$TMPDIR" ] && echo ${TMPDIR##*/}'`
			c.prints(t, script, strings.Repeat("usable\n", 7)+"new\nnew\n", "-N", "2", "--gpus-per-node", "1", "--export", "ALL,TMPDIR=/only/on/a/laptop")
		},
		"a host by its address": func(t *testing.T) {
			c.prints(t, `srun -N1 -n1 -w $(scontrol show hostnames | head -1) printenv NODE_RANK; srun -N1 -n1 -w $RC_MASTER_ADDR printenv NODE_RANK`,
				"0\n0\n", "-N", "2", "--gpus-per-node", "1")
		},
		"variables that sbatch has selected": func(t *testing.T) {
			c.prints(t, `export LATER=2; srun bash -c 'echo "$GIVEN,$LATER"'`, "1,\n", "--export", "GIVEN=1")
		},
		"output to its own streams": func(t *testing.T) {
			j := c.prints(t, `srun -o /dev/stdout echo out; srun -e /dev/stdout sh -c 'echo err >&2'; srun -o /dev/stderr echo other`, "out\nerr\n")
			j.want("lines in rc logs", fmt.Sprint(strings.Count(j.ends("succeeded"), "\n")), "3")
		},
		"a step that has lost its stdin": func(t *testing.T) { // as after a long disconnection
			j := submitBatch(t, c, stepScript+`try srun bash -c 'cat; echo $RC_JOB_ID >ready; await go; echo last' 2>err`)
			api, err := client.New(client.Options{Controllers: []string{c.Nodes[0].URL}, Token: AdminToken})
			if err != nil {
				t.Fatal(err)
			}
			defer api.Close()
			step := j.job(j.ready())
			ctx, cancel := context.WithCancel(t.Context())
			var closing sync.WaitGroup
			defer closing.Wait()
			defer cancel()
			closing.Go(func() {
				_, _, _ = api.Attach(ctx, step.ID, client.AttachOptions{Stdout: io.Discard, Stderr: io.Discard, Submitter: step.Submitter,
					In: func(context.Context, []byte) (int, error) { return 0, io.EOF }})
			})
			j.line(filepath.Join(j.dir, "err"))
			writeText(t, filepath.Join(j.dir, "go"), "")
			j.ends("succeeded")
			j.wantFile("", "last\nexit 0\n")
		},
		"limits": func(t *testing.T) {
			c.prints(t, `umask 027; ulimit -S -n 2000 -s 5000; srun bash -c "umask; ulimit -n; ulimit -s"; true`, "0027\n2000\n5000\n")
		},
		"GPUs": func(t *testing.T) {
			c.prints(t, `seen() { sed "s/${CUDA_VISIBLE_DEVICES%,*}/A/; s/${CUDA_VISIBLE_DEVICES#*,}/B/" | sort; }
				srun printenv CUDA_VISIBLE_DEVICES | seen
				srun --gpu-bind=none printenv CUDA_VISIBLE_DEVICES | seen
				for i in 1 2 3; do srun --exact -n1 bash -c "mkdir busy\$CUDA_VISIBLE_DEVICES || echo shared; : >up$i; await up1 go; rmdir busy\$CUDA_VISIBLE_DEVICES" &
					[ $i = 3 ] || await up$i
				done
				srun --overlap -n1 test ! -e up3 && : >go; wait; ls up3`,
				"A\nB\nA,B\nA,B\nup3\n", "-N", "1", "-n", "2", "--gpus-per-task", "1")
		},
		"steps in the background use all hosts": func(t *testing.T) {
			c.prints(t, `for i in 1 2; do srun -N1 -n1 bash -c ': >$SLURMD_NODENAME; await box far' & done; wait`, "", "-N", "2", "--gpus-per-node", "1")
		},
		"input and output": func(t *testing.T) {
			j := c.prints(t, `seq 200000 >in
				srun md5sum <in | uniq -c | grep -c "2 $(md5sum <in)"
				yes | srun head -1
				echo one | srun -l -i 1 cat
				srun -l bash -c 'printf a; : >a$SLURM_PROCID; await a0 a1; printf "b\nc"' | sort
				srun -n1 -u bash -c 'printf start; await seen' | { head -c 5; : >seen; echo; }
				srun -n1 sh -c 'sleep 600 & echo left'
				srun -o 'logs/%j.%s/%n-%t' -e logs/all sh -c 'echo out$SLURM_PROCID $RC_JOB_TOKEN; echo err $RC_JOB_TOKEN >&2'`,
				"1\ny\ny\n1: one\n0: ab\n0: c\n1: ab\n1: c\nstart\nleft\n", "-N", "2", "--gpus-per-node", "1")
			logs := j.ends("succeeded")
			const masked = ` rcjob1_\*+_`
			wantLines(t, j.file("logs/"+j.number+".6/0-0")+j.file("logs/"+j.number+".6/1-1")+j.file("logs/all"), "out0"+masked, "out1"+masked, "err"+masked, "err"+masked)
			if strings.Count(logs, " rcjob1_*") != 4 {
				t.Errorf("rc logs:\n%s", logs)
			}
		},
		"exit codes": func(t *testing.T) {
			j := c.prints(t, `try srun sh -c 'exit $((4 - SLURM_PROCID))'
				try srun -n1 sh -c 'kill -USR1 $$'
				try srun -n1 no-such-program
				try srun -K sh -c '[ $SLURM_PROCID = 0 ] && exit 3; exec sleep 600'
				try srun -W1 sh -c '[ $SLURM_PROCID = 0 ] || exec sleep 600'
				try srun -D /no/such/directory true
				try srun -N2 true`,
				"exit 4\nexit 138\nexit 2\nexit 143\nexit 137\nexit 1\nexit 1\n", "-n", "2")
			for _, want := range []string{"task 1: Exited with exit code 3", `"no-such-program"`, "task 1: Terminated", "task 1: Killed", "--sync", "--nodes"} {
				if !strings.Contains(j.file("err"), want) {
					t.Errorf("stderr lacks %q:\n%s", want, j.file("err"))
				}
			}
		},
		"more steps than a job can have inside": func(t *testing.T) {
			c.prints(t, `for i in {1..10}; do [ $(srun printenv SLURM_STEP_ID) = $((i - 1)) ] || echo step $i; done
				for i in {1..62}; do rc run --in $RC_JOB_ID --detach -- sleep 600; done >/dev/null
				for i in {1..4}; do srun --overlap bash -c 'await go; echo done' 2>>messages & done
				until grep -q waiting messages; do sleep 0.05; done; : >go; wait`, strings.Repeat("done\n", 4))
		},
		"signals": func(t *testing.T) {
			j := submitBatch(t, c, stepStopped, "-N", "2", "--gpus-per-node", "1")
			var srun int
			if _, err := fmt.Sscan(j.ready(), &srun); err != nil {
				t.Fatal(err)
			}
			for i, sig := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGINT, syscall.SIGTERM} {
				if err := syscall.Kill(srun, sig); err != nil {
					t.Fatal(err)
				}
				name := []string{"USR1", "USR2", "INT", "TERM"}[i]
				j.await(name+"0", name+"1")
			}
			j.stoppedOnce("succeeded", "USR1\nUSR2\nINT\nTERM\n")
			j.want("the script", j.file(""), "exit 0\n")
		},
		"cancel": func(t *testing.T) {
			j := submitBatch(t, c, stepStopped, "-N", "2", "--gpus-per-node", "1")
			j.ready()
			j.MustRC("kill", j.id)
			j.stoppedOnce("killed", "TERM\n")
		},
		"requeue": func(t *testing.T) {
			j := submitBatch(t, c, stepStopped, "-N", "2", "--gpus-per-node", "1", "-t", "60", "--signal", "USR2@60")
			j.ready()
			j.MustRC("requeue", j.id)
			j.stoppedOnce("succeeded", "TERM\n")
		},
		"a task requeues its job": func(t *testing.T) {
			c.prints(t, `exec srun -n1 -r1 -o log bash -c 'echo attempt $SLURM_RESTART_COUNT
				[ "$SLURM_RESTART_COUNT" ] || { trap "" TERM; scontrol requeue $SLURM_JOB_ID; exit 255; }'`, "",
				"-N", "2", "--gpus-per-node", "1", "-t", "60", "--signal", "USR2@60").wantFile("log", "attempt\nattempt 1\n")
		},
		"killed srun": func(t *testing.T) {
			c.prints(t, `srun bash -c 'trap ": >ended; exit" TERM; : >up; await never' &
				await up; kill -KILL $!; await ended; srun echo next`, "next\n", "--gpus-per-task", "1", "-n", "1")
		},
		"own files": func(t *testing.T) {
			dir := t.TempDir()
			writeText(t, filepath.Join(dir, "sent"), "sent\n")
			j := submitBatch(t, c, `srun --quiet cat sent; srun pwd | sed 's|.*/||' | uniq -c | awk '{print $1}'`, "-N", "2", "--gpus-per-node", "1", "--sync", dir)
			logs := j.ends("succeeded")
			j.want("rc logs", logs, "0: sent\n0: sent\n0: 2\n")
		},
		"in a job of rc run": func(t *testing.T) {
			out, stderr, code := c.exitOf("", "run", "--gpus", "1", "--", bin.RC, "srun", "-n", "2", "sh", "-c", "echo $SLURM_NTASKS $PET_NNODES; exit 3")
			if out != "2 1\n2 1\n" || code != 3 {
				t.Errorf("exit code %d:\n%s%s", code, out, stderr)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
	}
}

func (j *batchJob) wantFile(name, want string) {
	j.t.Helper()
	j.want(name, j.file(name), want)
}

func TestAStepLosesNothingWithTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.AddHost("far", 2)
	j := submitBatch(t, c, stepScript+`set -o pipefail
		numbers() { i=0; until [ -e go ]; do seq $i $((i + 99)); i=$((i + 100)); sleep 0.01; done; }
		numbers | tee sent | srun -l bash -c 'read -r first; echo $first; : >up$SLURM_PROCID; cat; exit 3' >got 2>/dev/null
		echo "exit $?"
		for task in 0 1; do sed -n "s/^$task: //p" got | cmp - sent; done`, "-N", "2", "--gpus-per-node", "1")
	j.await("up0", "up1")
	c.Leader().End(syscall.SIGKILL)
	c.UntilRC("exec", j.id, "--", "true") // through the next leader
	writeText(t, filepath.Join(j.dir, "go"), "")
	j.ends("succeeded")
	j.wantFile("", "exit 3\n")
}

func TestAStepWaitsForTheFilesOfALateHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 2)
	if err := far.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	j := submitBatch(t, c, `srun --quiet pwd | sed 's|.*/||' | uniq -c | awk '{print $1}'`, "-N", "2", "--gpus-per-node", "1", "--sync", ".")
	time.Sleep(time.Second) // the first host gets its files
	if c.job(j.id).StartedAt != nil {
		t.Error("the script has started before all hosts have their files")
	}
	if err := far.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	j.want("the number of tasks whose directories have the same name", j.ends("succeeded"), "0: 2\n")
}

func TestAStepWithoutFilesWaitsForALateHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 2)
	if err := far.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	j := submitBatch(t, c, `srun --quiet echo task`, "-N", "2", "--gpus-per-node", "1")
	c.state("j-3", "succeeded") // the part of the step on the first host
	if err := far.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	j.ends("succeeded")
	j.wantFile("", "task\ntask\n")
}

func TestSrunStartsTasksInTheImageOfItsJob(t *testing.T) {
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OneFileSystem: true})
	c.AddHost("far", 4)
	c.waitEngines("box", "far")
	var mounts []string // the image has no shell
	for _, dir := range []string{"/usr", "/lib", "/lib64"} {
		if _, err := os.Stat(dir); err == nil {
			mounts = append(mounts, dir+":"+dir+":ro")
		}
	}
	options := []string{"-N", "2", "--gpus-per-node", "1", "--container-image", name, "--container-mounts", strings.Join(mounts, ",")}
	cancelled := submitBatch(t, c, stepStopped, options...)
	c.prints(t, `mkdir sub; cd sub; srun -l bash -c 'echo $FROM_IMAGE ${PWD##*/}; squeue -h -j $SLURM_JOB_ID -o %t' | sort`,
		"0: R\n0: yes sub\n1: R\n1: yes sub\n", options...)
	// A clean-up of TMPDIR must not match the directory with srun.
	c.prints(t, `echo ${TMPDIR%/rc-*}; ls -A "$TMPDIR"; : >$TMPDIR/first; srun bash -c 'echo ${TMPDIR%/rc-*}; ls $TMPDIR' | sort`,
		"/tmp\n/tmp\n/tmp\nfirst\n", append(options, "--export", "ALL,TMPDIR=/only/on/a/laptop")...)
	cancelled.ready()
	c.MustRC("kill", cancelled.id)
	cancelled.stoppedOnce("killed", "TERM\n")
}
