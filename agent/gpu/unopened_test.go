package gpu

import (
	"errors"
	"os/exec"
	"testing"

	"rcd/agent/proc"
)

func TestAJobIsUnopenedOnlyIfEveryReadShowsIt(t *testing.T) {
	list := func(name string, mib uint64, of Job) func(*bench) {
		return func(b *bench) {
			p, _ := b.process(name, mib, of)
			b.setUse(0, p)
		}
	}
	for _, c := range []struct {
		name        string
		once        func(*bench) // applies to one read
		inNamespace bool
		want        bool
	}{
		{name: "an empty GPU", once: func(*bench) {}, want: true},
		{name: "an empty GPU in a PID namespace", once: func(*bench) {}, inNamespace: true, want: true},
		{name: "a desktop", once: list("Xorg", 200, Job{}), want: true},
		{name: "another job", once: list("python", 500, secondJob), want: true},
		{name: "its own process", once: list("python", 500, firstJob)},
		{name: "its own process without a size", once: list("python", 0, firstJob)},
		{name: "an MPS server", once: list("nvidia-cuda-mps", 30, Job{})},
		{name: "a container that it may have started", once: list("python", 500, Job{})},
		{name: "any process in a PID namespace", once: list("python", 0, secondJob), inNamespace: true},
		{name: "memory without a process", once: func(b *bench) { b.setUse(500) }, inNamespace: true},
		{name: "no process list", once: func(b *bench) { b.with(func() { b.use.Unlisted = true }) }},
		{name: "a failed read", once: func(b *bench) { b.with(func() { b.err = errors.New("timeout") }) }},
		{name: "a restart of the agent", once: (*bench).restart},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			b.inNamespace = c.inNamespace
			b.restart()
			b.start(firstJob)
			c.once(b)
			b.label()
			b.setUse(0)
			b.with(func() { b.err = nil })
			b.label()
			if got := b.Unopened(firstJob); got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}
		})
	}
	onParts(t, "beside a part that is in use", func(t *testing.T, b *dividedBench) {
		b.run(partA, firstJob, 0)
		neighbor, _ := b.run(partB, secondJob, 500)
		b.setUse(0, neighbor)
		b.labeled()
		if first, second := b.Unopened(firstJob), b.Unopened(secondJob); !first || second {
			t.Errorf("got %t and %t, want true and false", first, second)
		}
	})
}

func TestOnlyAnotherFirstDeviceHidesTheGPUs(t *testing.T) {
	for entry, want := range map[string]bool{
		cudaVisible + "=": true, cudaVisible + "=-1": true, cudaVisible + "=3": true,
		cudaVisible + "=1": false, cudaVisible + "=GPU-b": false, cudaVisible + "=GPU-a,GPU-b": false, "OTHER=": false,
	} {
		cmd := exec.Command("sh", "-c", "echo; read line")
		cmd.Env = []string{entry}
		stdin, inErr := cmd.StdinPipe()
		stdout, outErr := cmd.StdoutPipe()
		if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		_, readErr := stdout.Read(make([]byte, 1)) // the environment is readable only after the exec has completed
		id, err := proc.Identify(cmd.Process.Pid)
		if got := HidesGPUs(proc.Target{Root: id}, "GPU-a,GPU-b", 2); got != want {
			t.Errorf("%s: got %t, want %t (%v)", entry, got, want, errors.Join(readErr, err))
		}
		_, _ = stdin.Close(), cmd.Wait()
	}
}
