package torchalloc

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

type env = map[string]string

const (
	cudaEnv, hipEnv = "PYTORCH_CUDA_ALLOC_CONF", "PYTORCH_HIP_ALLOC_CONF"
	expandable      = "expandable_segments:True"
	capped          = capOption + "0.2"
)

func TestOneVariableContainsTheOptionsAndTheCap(t *testing.T) {
	const list = "roundup_power2_divisions:[256:1,>:4]"
	for name, c := range map[string]struct{ host, own, want env }{
		"no options":          {nil, nil, env{Env: capped}},
		"empty":               {env{Env: "a:1"}, env{Env: ""}, env{Env: capped, MovedEnv: Env + "="}},
		"the newest name":     {nil, env{Env: list}, env{Env: list + "," + capped, MovedEnv: Env + "=" + list}},
		"CUDA's name":         {nil, env{cudaEnv: expandable}, env{Env: expandable + "," + capped, MovedEnv: cudaEnv + "=" + expandable}},
		"HIP's name":          {nil, env{hipEnv: "a:1,"}, env{Env: "a:1," + capped, MovedEnv: hipEnv + "=a:1,"}},
		"two names":           {nil, env{cudaEnv: "a:1", Env: "b:2"}, env{Env: "a:1," + capped, MovedEnv: cudaEnv + "=a:1"}},
		"the job's cap":       {nil, env{Env: "a:1, " + capOption + " 0.1"}, env{Env: "a:1," + capOption + "0.1", MovedEnv: Env + "=a:1, " + capOption + " 0.1"}},
		"the host's options":  {env{cudaEnv: expandable}, nil, env{Env: expandable + "," + capped, MovedEnv: cudaEnv + "=" + expandable}},
		"the host's cap":      {env{Env: capOption + "0.9,a:1"}, nil, env{Env: "a:1," + capped}},
		"the job's over both": {env{cudaEnv: "a:1"}, env{Env: "b:2"}, env{Env: "b:2," + capped, MovedEnv: Env + "=b:2"}},
	} {
		got := env{}
		maps.Copy(got, c.host)
		maps.Copy(got, c.own)
		Cap(got, func(name string) bool { _, own := c.own[name]; return own }, "0.2")
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAJobPassesOnItsOriginalOptionsUnlessItHasChangedThem(t *testing.T) {
	for name, c := range map[string]struct{ env, want env }{
		"removed":       {env{MovedEnv: cudaEnv + "=a=1"}, env{cudaEnv: "a=1"}},
		"capped":        {env{MovedEnv: Env + "=a:1", Env: capped}, env{Env: "a:1"}},
		"changed":       {env{MovedEnv: cudaEnv + "=a:1", cudaEnv: "b:2"}, env{cudaEnv: "b:2"}},
		"another name":  {env{MovedEnv: "LD_PRELOAD=x"}, env{}},
		"nothing moved": {env{Env: capped}, env{Env: capped}},
	} {
		if name, value, ok := Original(c.env, capped); ok {
			c.env[name] = value
		}
		delete(c.env, MovedEnv)
		if !maps.Equal(c.env, c.want) {
			t.Errorf("%s: got %v, want %v", name, c.env, c.want)
		}
	}
}

func TestTheOlderVariableHasTheCapOnlyForAPyTorchThatSupportsIt(t *testing.T) {
	for record, want := range map[string]string{
		"torch-1.13.1.dist-info": "a:1", "torch-2.9.1+cu128.dist-info": "a:1", "torch-2.5.1-py3.12.egg-info": "a:1",
		"torch-2.10.0.dist-info": capped, "torch-3.0.0.dist-info": capped, "torchvision-3.0.0.dist-info": "a:1",
	} {
		venv := t.TempDir()
		if err := os.MkdirAll(filepath.Join(venv, "lib/python3.12/site-packages", record), 0o755); err != nil {
			t.Fatal(err)
		}
		if got := MovedValue(cudaEnv+"=a:1", capped, Installed(t.TempDir(), filepath.Join(venv, "bin"))); got != want {
			t.Errorf("%s: got %q, want %q", record, got, want)
		}
	}
}
