package runner

import (
	"slices"
	"testing"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/torchalloc"
)

func TestSbatchOnAPartPassesOnTheAllocatorOptionsWithoutTheCap(t *testing.T) {
	for _, name := range []string{torchalloc.Env, "PYTORCH_CUDA_ALLOC_CONF"} {
		env := map[string]string{name: "a:1"}
		torchalloc.Cap(env, func(other string) bool { return other == name }, "0.2")
		hostenv.Defaults{torchalloc.Env: env[torchalloc.Env], torchalloc.MovedEnv: env[torchalloc.MovedEnv]}.Record(env)
		var environ []string
		for name, value := range env {
			environ = append(environ, name+"="+value)
		}
		got := slices.Sorted(slices.Values(WithoutHostDefaults(environ)))
		if want := []string{name + "=a:1", hostenv.Env + "=" + env[hostenv.Env]}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
