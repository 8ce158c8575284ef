package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/testing/await"
	"rcd/wire"
)

// trial is one run of a check. As in a Go test, its methods end the check if they fail.
type trial struct {
	*cluster
	outside []*exec.Cmd // the programs that it has started outside rc
}

// try runs a check, which returns what it has seen.
func (c *cluster) try(check func(*trial) string) (res result) {
	t := &trial{cluster: c}
	defer func() {
		for _, cmd := range t.outside {
			stop(cmd, syscall.SIGKILL)
		}
		switch end := recover().(type) {
		case nil:
		case result:
			res = end
		default:
			panic(end)
		}
	}()
	return result{passed, check(t)}
}

// Fatalf implements await.T.
func (t *trial) Fatalf(format string, args ...any) {
	if t.ctx.Err() != nil {
		t.skip("interrupted")
	}
	panic(result{failed, anonymize(fmt.Sprintf(format, args...))})
}

func (t *trial) skip(reason string) { panic(result{skipped, reason}) }

func (t *trial) must(err error) {
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// await repeats check until it succeeds.
func (t *trial) await(what string, check func() error) {
	await.Poll{Timeout: t.patience, Interval: 50 * time.Millisecond, MaxInterval: 500 * time.Millisecond}.NoError(t, what, func() error {
		t.must(t.ctx.Err())
		return check()
	})
}

// tryOutput runs a program to its end, and returns its stdout.
func (t *trial) tryOutput(env []string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.ctx, max(t.patience, await.Timeout))
	defer cancel()
	cmd := t.command(ctx, name, args...)
	cmd.Env = append(cmd.Env, env...)
	out, err := output(cmd)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
	}
	return out, nil
}

// output is tryOutput for a program that must succeed.
func (t *trial) output(env []string, name string, args ...string) string {
	out, err := t.tryOutput(env, name, args...)
	t.must(err)
	return out
}

func (t *trial) onlyOurGPU() []string { return []string{"CUDA_VISIBLE_DEVICES=" + t.gpu.uuid} }

// runOutside runs a program on the GPU without rc.
func (t *trial) runOutside(name string, args ...string) string {
	return t.output(t.onlyOurGPU(), name, args...)
}

// startOutside starts work on the GPU without rc. It is killed when the check ends.
func (t *trial) startOutside(steps ...string) *exec.Cmd {
	cmd := t.command(t.ctx, "work", steps...)
	cmd.Env = append(cmd.Env, t.onlyOurGPU()...)
	t.must(cmd.Start())
	t.outside = append(t.outside, cmd)
	return cmd
}

func (t *trial) tryRC(as user, args ...string) (string, error) {
	return t.tryOutput([]string{"RC_CONTROLLER=https://" + strings.Join(t.addresses, ",https://"), "RC_TOKEN=" + t.tokens[as]}, "rc", args...)
}

func (t *trial) rc(as user, args ...string) string {
	out, err := t.tryRC(as, args...)
	t.must(err)
	return out
}

// decode runs rc with -o json.
func (t *trial) decode(into any, as user, args ...string) {
	t.must(json.Unmarshal([]byte(t.rc(as, append(args, "-o", "json")...)), into))
}

// value returns a number that a job has printed as NAME=NUMBER.
func (t *trial) value(logs, name string) int {
	match := regexp.MustCompile(`\b` + name + `=(-?\d+)`).FindStringSubmatch(logs)
	if match == nil {
		t.Fatalf("the program printed no %s: %s", name, logs)
	}
	return number(match[1])
}

// smi returns the current state of the GPU.
func (t *trial) smi() gpu {
	all, err := readGPUs(t.ctx)
	t.must(err)
	i := slices.IndexFunc(all, func(g gpu) bool { return g.uuid == t.gpu.uuid })
	if i < 0 {
		t.Fatalf("nvidia-smi no longer lists the GPU")
	}
	return all[i]
}

func (c *cluster) gpuName() string { return fmt.Sprint("gpu", c.gpu.index) }

// devices returns the GPU, or its parts.
func (t *trial) devices() (all []wire.DeviceView) {
	t.decode(&all, admin, "devices")
	return all
}

func label(d wire.DeviceView, key string) string {
	if i := slices.IndexFunc(d.Device.Labels, func(l wire.Label) bool { return l.Key == key }); i >= 0 {
		return d.Device.Labels[i].Value
	}
	return ""
}

// wantInService fails if rc has taken the GPU or one of its parts out of service.
func (t *trial) wantInService() {
	for _, d := range t.devices() {
		if d.QuarantineReason != "" {
			t.Fatalf("%s is out of service: %s", d.Device.Name, d.QuarantineReason)
		}
	}
}

// prepare gives the next check an idle GPU in a number of parts, whatever the last one has left.
func (t *trial) prepare(parts int) string {
	for _, id := range strings.Fields(t.rc(admin, "ps", "-o", "name")) {
		t.rc(admin, "kill", id)
		job{t, id, admin}.end()
	}
	t.await("an idle GPU", func() error { return t.smi().checkIdle() })
	if t.agent == nil || t.agent.ProcessState != nil || t.parts != parts {
		stop(t.agent, syscall.SIGTERM)
		t.startAgent(parts)
	}
	t.await("the agent to offer the GPU", func() error {
		devices := t.devices()
		for _, d := range devices {
			if d.Device.State != "ready" {
				return fmt.Errorf("%s is %s: %s", d.Device.Name, d.Device.State, d.QuarantineReason)
			}
		}
		if len(devices) != max(parts, 1) {
			return t.explain(fmt.Errorf("it has %d devices", len(devices)), "agent.log")
		}
		return nil
	})
	return ""
}
