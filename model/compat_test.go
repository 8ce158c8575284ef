package model

import (
	"reflect"
	"slices"
	"testing"

	"rcd/internal/testing/nonzero"
)

// fieldProtocols lists the fields of JobSpec by the oldest agent protocol version that supports
// them. 0 means that every agent supports the field, or that only controllers use it.
var fieldProtocols = map[int][]string{
	0: {"Kind", "Pinned", "Selector", "Command", "Cwd", "Env", "Submitter", "ClientKey", "Priority", "MaxRuntimeS",
		"IdleTimeoutS", "Stdio", "Note", "NoWait", "Hold", "SessionS", "StartWithinMS", "SessionQueue", "ClientCwd",
		"ClientVenv", "Count", "Hosts", "Retries", "Of", "Files", "Mounts", "Notify", "After", "Name", "NoGPU", "CPUs", "NoResults", "ResumeSaved", "Merge", "Mirror", "Screen", "VolumeSubdir", "Umask", "PrivateGroup"},
	3:  {"Image"},
	4:  {"Bundle"},
	5:  {"Entrypoint", "NoEntrypoint", "Pull", "MemoryBytes", "Requeue", "Preemptible", "KeepS"},
	6:  {"Results", "From", "Resume", "Secrets", "Serves"},
	7:  {"FromPaths"},
	8:  {"Setup", "Rebuild"},
	10: {"Volumes"},
	13: {"VRAMBytes"},
}

func TestAJobNeedsTheHighestProtocolOfItsFields(t *testing.T) {
	protocolOf := func(name string) int {
		for protocol, names := range fieldProtocols {
			if slices.Contains(names, name) {
				return protocol
			}
		}
		t.Fatalf("JobSpec.%s is not in fieldProtocols; if a host must not ignore it, also add a row to HostProtocol", name)
		return 0
	}
	check := func(names ...string) {
		s, want := JobSpec{Command: []string{"true"}}, 0 // without a command, Image would need protocol 5
		for _, name := range names {
			nonzero.Set(reflect.ValueOf(&s).Elem().FieldByName(name))
			want = max(want, protocolOf(name))
		}
		if got := s.HostProtocol(); got != want {
			t.Errorf("a job with %v needs protocol %d, want %d", names, got, want)
		}
	}
	var all []string
	for field := range reflect.TypeFor[JobSpec]().Fields() {
		check(field.Name)
		for _, earlier := range all {
			check(earlier, field.Name)
		}
		all = append(all, field.Name)
	}
	check(all...)
}
