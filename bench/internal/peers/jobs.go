package peers

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
	"rcd/internal/text/textfmt"
)

const (
	// arrayLimit is the time after which the rest of an array is extrapolated. arrayPoll is the interval of its checks.
	arrayLimit = 30 * time.Second
	arrayPoll  = 200 * time.Millisecond
	// fillClients fill the queue, for at most fillLimit.
	fillClients = 8
	fillLimit   = time.Minute
	// runPause lets a system complete the previous job.
	runPause = 50 * time.Millisecond
	// copyRate is the rate in bytes a second at which the controllers of rc copy output.
	copyRate = 32 << 20
)

// command returns a call that runs a command of a system, and reads all its output.
func command(s system.System, argv []string) func(context.Context) error {
	return func(ctx context.Context) error { return s.Site().RunTo(ctx, io.Discard, argv...) }
}

// timeMS returns the time of a call.
func timeMS(ctx context.Context, call func(context.Context) error) (float64, error) {
	begun := time.Now()
	err := call(ctx)
	return report.MS(time.Since(begun)), err
}

// appendTo returns the end of a shell command that appends its output to a file of a system.
func appendTo(s system.System, file string) string {
	return " >> " + textfmt.ShellWord(s.Site().Path(file))
}

// awaitNumbers waits until jobs have appended n numbers to a file, and returns them.
func awaitNumbers(ctx context.Context, s system.System, file string, n int) (numbers []int64, err error) {
	err = sandbox.Until(ctx, "the jobs of "+string(s.Name()), func(context.Context) error {
		text, err := os.ReadFile(s.Site().Path(file))
		if err != nil {
			return err
		}
		numbers = nil
		for word := range strings.FieldsSeq(string(text)) {
			number, err := strconv.ParseInt(word, 10, 64)
			if err != nil {
				return err
			}
			numbers = append(numbers, number)
		}
		if len(numbers) != n {
			return fmt.Errorf("%d of %d lines in %s", len(numbers), n, file)
		}
		return nil
	})
	return numbers, err
}

// supervisorsFile has the parent process of each job of occupy.
const supervisorsFile = "supervisors"

// occupy starts n jobs that sleep, and waits until they run.
func occupy(ctx context.Context, s system.Scheduler, n int) error {
	for range n {
		if err := command(s, s.ScriptCommand("echo $PPID"+appendTo(s, supervisorsFile)+"; exec sleep 600"))(ctx); err != nil {
			return err
		}
	}
	_, err := awaitNumbers(ctx, s, supervisorsFile, n)
	return err
}

// array measures the time from the submit of an array to the end of its last job. Each system runs alone.
func (c *comparison) array(ctx context.Context) error {
	f := figure{name: fmt.Sprintf("array of %s `true` on %d GPUs", report.Count(c.sizes.array), gpus), unit: "s"}
	turns := []system.Name{system.NameRC, system.NameSlurm}
	if c.against != "" {
		turns = slices.Repeat([]system.Name{system.NameRC, nameOther, nameOther, system.NameRC}, 3)
	}
	for _, name := range turns {
		systems, err := c.schedulers(ctx, 0, name)
		if err != nil {
			return err
		}
		if err := sample(c, f, systems, 1, func(s system.Scheduler) (float64, error) { return c.arraySeconds(ctx, s) }); err != nil {
			return err
		}
		if err := c.stopAll(); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) arraySeconds(ctx context.Context, s system.Scheduler) (float64, error) {
	begun, n := time.Now(), c.sizes.array
	err := s.SubmitArray(ctx, n)
	busy := true
	for err == nil && busy && time.Since(begun) < arrayLimit {
		if err = clock.Sleep(ctx, arrayPoll); err == nil {
			busy, err = s.Busy(ctx)
		}
	}
	if err != nil {
		return 0, err
	}
	took := time.Since(begun).Seconds()
	done, err := s.Succeeded(ctx)
	switch {
	case err != nil:
		return 0, err
	case done == n:
		return took, nil
	case done == 0 || !busy:
		return 0, fmt.Errorf("%d of %d jobs have succeeded", done, n)
	}
	c.notes = append(c.notes, fmt.Sprintf("The array of %s is extrapolated from %d jobs in %.0f s.", s.Name(), done, took))
	return took * float64(n) / float64(done), nil
}

// handover measures the time from the end of a job to the start of the next one on the only free GPU, by the clocks
// of the jobs. They only sleep, so both systems run at once.
func (c *comparison) handover(ctx context.Context) error {
	systems, err := c.schedulers(ctx, gpus-1, system.NameRC, system.NameSlurm)
	if err != nil {
		return err
	}
	// The first job lasts until all are queued. The others end at different parts of a second, Slurm's period.
	lengths := []float64{2}
	for i := range c.sizes.handovers - 1 {
		lengths = append(lengths, 0.1+float64(i)/float64(c.sizes.handovers))
	}
	lengths = append(lengths, 0)
	for _, s := range systems {
		stamp := "date +%s%N" + appendTo(s, "times")
		for _, length := range lengths {
			if err := command(s, s.ScriptCommand(fmt.Sprintf("%s; sleep %.3f; %[1]s", stamp, length)))(ctx); err != nil {
				return err
			}
		}
	}
	for _, s := range systems {
		times, err := awaitNumbers(ctx, s, "times", 2*len(lengths))
		if err != nil {
			return err
		}
		for start := 2; start < len(times); start += 2 {
			c.table.record(figure{name: "hand-over of a GPU to the next job", unit: "ms"}, s.Name(), report.MS(time.Duration(times[start]-times[start-1])))
		}
	}
	return nil
}

// run measures rc run and srun.
func (c *comparison) run(ctx context.Context) error {
	systems, err := c.schedulers(ctx, 0, system.NameRC, system.NameSlurm)
	if err != nil {
		return err
	}
	return sample(c, figure{name: "`rc run -- true`, `srun true`", unit: "ms"}, systems, c.sizes.runs, func(s system.Scheduler) (float64, error) {
		time.Sleep(runPause)
		return timeMS(ctx, command(s, s.RunCommand("true")))
	})
}

// submits measures the rate of rc run --detach and of sbatch while all GPUs are busy.
func (c *comparison) submits(ctx context.Context) error {
	systems, err := c.schedulers(ctx, gpus, system.NameRC, system.NameSlurm)
	if err != nil {
		return err
	}
	for _, clients := range clientCounts {
		err := sample(c, rateOf("submits from the CLI", clients), systems, c.sizes.rounds, func(s system.Scheduler) (float64, error) {
			return load{clients: clients, limit: c.sizes.load}.rate(ctx, command(s, s.SubmitCommand("true")))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// list measures rc ps and squeue with a long queue of single jobs. If Slurm does not accept all of them in time, both
// queues are shorter.
func (c *comparison) list(ctx context.Context) error {
	systems, err := c.schedulers(ctx, gpus, system.NameSlurm, system.NameRC)
	if err != nil {
		return err
	}
	queued := c.sizes.queue
	for _, s := range systems {
		submit := command(s, s.SubmitCommand("true"))
		if store, ok := s.(system.Store); ok { // faster, with the same result
			if submit, err = writeToLeader(ctx, store); err != nil {
				return err
			}
		}
		if queued, err = (load{clients: fillClients, limit: fillLimit, calls: queued}).run(ctx, submit); err != nil {
			return err
		}
	}
	for _, s := range systems {
		out, err := s.Site().Run(ctx, s.ListCommand()...)
		if err != nil {
			return err
		}
		if listed := strings.Count(out, "\n") - 1; listed != gpus+queued {
			return fmt.Errorf("%s lists %d of %d jobs", s.Name(), listed, gpus+queued)
		}
	}
	syscall.Sync()
	f := figure{name: fmt.Sprintf("`rc ps`, `squeue` with %s queued jobs", report.Count(queued)), unit: "ms"}
	return sample(c, f, systems, c.sizes.lists, func(s system.Scheduler) (float64, error) { return timeMS(ctx, command(s, s.ListCommand())) })
}

// memory measures the parent process of a job that sleeps: the shim, and slurmstepd.
func (c *comparison) memory(ctx context.Context) error {
	systems, err := c.schedulers(ctx, 1, system.NameRC, system.NameSlurm)
	if err != nil {
		return err
	}
	if err := clock.Sleep(ctx, c.sizes.idle); err != nil {
		return err
	}
	for _, s := range systems {
		pids, err := awaitNumbers(ctx, s, supervisorsFile, 1)
		if err != nil {
			return err
		}
		resident, private, err := system.Memory(int(pids[0]))
		if err != nil {
			return err
		}
		c.table.record(figure{name: "resident memory of a job's supervisor", unit: "MiB"}, s.Name(), resident)
		c.table.record(figure{name: "the same without mapped files", unit: "MiB"}, s.Name(), private)
	}
	return nil
}

// counter counts the bytes that are written to it.
type counter int

func (c *counter) Write(data []byte) (int, error) {
	*c += counter(len(data))
	return len(data), nil
}

// output measures text from a job to a pipe of its client, including the start of the job.
func (c *comparison) output(ctx context.Context) error {
	systems, err := c.schedulers(ctx, 0, system.NameRC, system.NameSlurm)
	if err != nil {
		return err
	}
	const lineBytes = 100
	size, path := c.sizes.outputMB*1_000_000, systems[0].Site().Path("text")
	if err := os.WriteFile(path, bytes.Repeat([]byte(strings.Repeat("o", lineBytes-1)+"\n"), size/lineBytes), 0o600); err != nil {
		return err
	}
	f := figure{name: fmt.Sprintf("%d MB of output", c.sizes.outputMB), unit: "MB/s", more: true}
	return sample(c, f, systems, c.sizes.rounds, func(s system.Scheduler) (float64, error) {
		syscall.Sync()
		var received counter
		begun := time.Now()
		if err := s.Site().RunTo(ctx, &received, s.RunCommand("cat", path)...); err != nil {
			return 0, err
		}
		rate := float64(c.sizes.outputMB) / time.Since(begun).Seconds()
		if int(received) != size {
			return 0, fmt.Errorf("%d of %d bytes have arrived", received, size)
		}
		if s.Name() != system.NameSlurm { // the copies of rc must not slow the next sample
			return rate, clock.Sleep(ctx, time.Duration(size)*time.Second/copyRate)
		}
		return rate, nil
	})
}
