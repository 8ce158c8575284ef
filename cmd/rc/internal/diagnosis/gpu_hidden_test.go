package diagnosis

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestAScriptThatHidesTheGPUIsBlamedOnlyIfCUDAFoundNone(t *testing.T) {
	const (
		noGPU  = "RuntimeError: No CUDA GPUs are available\n"
		export = "#!/bin/sh\nexport CUDA_VISIBLE_DEVICES=3\npython train.py\n"
	)
	for _, c := range []struct{ name, command, shell, python, log, want string }{
		{"an export", "bash run.sh", export, "", noGPU, `line 2 of "run.sh"`},
		{"a prefix", "./run.sh", "cd . && CUDA_VISIBLE_DEVICES='4,5' python train.py", "", noGPU, `line 1 of "run.sh"`},
		{"an argument", "sh run.sh 3", "CUDA_VISIBLE_DEVICES=$1 python train.py", "", noGPU, `line 1 of "run.sh"`},
		{"the command", "CUDA_VISIBLE_DEVICES=1 python train.py", "", "", noGPU, "the command"},
		{"Python", "python -u train.py", "", "import os\nos.environ['CUDA_VISIBLE_DEVICES'] = '3'\n", noGPU, `line 2 of "train.py"`},
		{"Python below a script", "sh run.sh", "python train.py", `os.environ["CUDA_VISIBLE_DEVICES"]=args.gpu`, noGPU, `line 1 of "train.py"`},
		{"the runtime", "sh run.sh", export, "", "CUDA error: no CUDA-capable device is detected\n", "run.sh"},
		{"torch.load", "sh run.sh", export, "", "RuntimeError: Attempting to deserialize object on a CUDA device but torch.cuda.is_available() is False.\n", "run.sh"},
		{"Lightning", "sh run.sh", export, "", "MisconfigurationException: No supported gpu backend found!\n", "run.sh"},

		{"another error", "sh run.sh", export, "", "KeyError: 'loss'\n", ""},
		{"an error that it survived", "sh run.sh", export, "", noGPU + "KeyError: 'loss'\n", ""},
		{"a missing module", "sh run.sh", export, "", "ModuleNotFoundError: No module named 'cuda'\n", ""},
		{"an old driver", "sh run.sh", export, "", "UserWarning: The NVIDIA driver on your system is too old\n" + noGPU, ""},
		{"no assignment", "sh run.sh", "echo CUDA_VISIBLE_DEVICES=$CUDA_VISIBLE_DEVICES\npython train.py", "", noGPU, ""},
		{"a comment", "sh run.sh", "# export CUDA_VISIBLE_DEVICES=3\n", "", noGPU, ""},
		{"the job's own GPU", "sh run.sh", `export CUDA_VISIBLE_DEVICES="0,1"`, "", noGPU, ""},
		{"a default", "sh run.sh", "export CUDA_VISIBLE_DEVICES=${CUDA_VISIBLE_DEVICES:-3}", "", noGPU, ""},
		{"a comparison", "python train.py", "", `if os.environ["CUDA_VISIBLE_DEVICES"] == "3":`, noGPU, ""},
		{"a script that did not run", "python train.py", export, "", noGPU, ""},
	} {
		f := failed(c.command, c.log)
		f.Job.Cards = []wire.Card{{Count: 1}}
		m := machine{texts: map[string]string{"run.sh": c.shell, "train.py": c.python}}
		if d := m.diagnose(f); (d.Cause == HiddenGPU) != (c.want != "") || !strings.Contains(d.Advice.String(), c.want) {
			t.Errorf("%s: got %q with %q, want %q", c.name, d.Cause, d.Advice.String(), c.want)
		}
		f.Job.Cards = nil
		if m.diagnose(f).Cause == HiddenGPU {
			t.Errorf("%s: blamed for a job without a GPU", c.name)
		}
	}
}
