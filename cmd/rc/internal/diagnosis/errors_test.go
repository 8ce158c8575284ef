package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// causeOf returns the cause that Diagnose finds in log. The job has a GPU, volumes and local files,
// so that the log alone determines the cause. change, if not nil, modifies the job first.
func causeOf(log string, change func(*wire.Job)) Cause {
	f := failed("python train.py", log)
	f.Job.Cards, f.Job.VolumeSubdir = []wire.Card{{MemoryGiB: 24}}, "a-2/j-3"
	f.Job.Volumes = model.Volumes{{Path: "out", Mode: model.VolumeOutputs}, {Path: "corpus", Mode: model.VolumeReadOnly}}
	if change != nil {
		change(f.Job)
	}
	return machine{files: []string{"../datasets/pets/"}, ignored: []string{"data/labels.csv"}}.diagnose(f).Cause
}

// exceptions contains an error for each cause that logs can reveal.
var exceptions = map[Cause]string{
	Packages:       "ModuleNotFoundError: No module named 'apex'",
	IgnoredPath:    "FileNotFoundError: [Errno 2] No such file or directory: 'data/labels.csv'",
	OutsidePath:    "FileNotFoundError: [Errno 2] No such file or directory: '../datasets/pets'",
	EmptyOutputs:   "FileNotFoundError: [Errno 2] No such file or directory: 'out/last.pt'",
	ReadOnlyVolume: "OSError: [Errno 30] Read-only file system: 'corpus/cache'",
	ReadOnlyParent: "OSError: [Errno 30] Read-only file system: '../new'",
	UnsuitableGPU:  "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB",
}

// raised returns a traceback that begins in a function.
func raised(function, exception string) string {
	return fmt.Sprintf("Traceback (most recent call last):\n  File \"train.py\", line 3, in %s\n    load()\n%s\n", function, exception)
}

func ofRank(rank int, text string) (prefixed string) {
	for line := range strings.Lines(text) {
		prefixed += fmt.Sprintf("[rank%d]: %s", rank, line)
	}
	return prefixed
}

func TestAnErrorThatTheProgramSurvivedCausesNoHint(t *testing.T) {
	const placeholder = "ERROR_HERE"
	top, caught := raised("<module>", placeholder), raised("setup", placeholder)
	for name, log := range map[string]string{
		"another exception":              top + raised("<module>", "ValueError: the rate is negative"),
		"a runtime error":                placeholder + "\n" + raised("<module>", "RuntimeError: shapes differ"),
		"an exception with another name": top + raised("<module>", "trainer.Diverged: at 3"),
		"an exception without a message": top + raised("<module>", "StopIteration"),
		"a message from sys.exit":        top + "error: the rate is negative\n",
		"progress and a silent exit":     top + "epoch 1: 0.5\n",
		"a long run":                     top + strings.Repeat("0.5\n", 21),
		"any output after a caught one":  caught + "hello\n",
		"any output after a single line": placeholder + "\nhello\n",
		"a progress bar":                 "failed: " + placeholder + "\n\r 0%|  | 0/2\r100%|##| 2/2\n",
		"a warning":                      "WARNING:root:" + placeholder + "\n",
		"a Python warning":               "train.py:3: UserWarning: " + placeholder + "\n  warnings.warn(text)\n",
		"an informational line":          "INFO " + placeholder + "\n",
		"a fallback in the same line":    "got " + placeholder + "; falling back to the slow path\n",
		"a fallback in a warning":        top + "WARNING: continuing without it\n",
		"a failure in the fallback":      top + "\nDuring handling of the above exception, another exception occurred:\n\n" + raised("<module>", "KeyError: 'x'"),
		"a failed command":               top + "run.sh: line 4: nvcc: command not found\n",
		"a crash":                        top + "Segmentation fault (core dumped)\n",
		"a crash under torchrun":         top + "E0101 10:00:00 7 torch/distributed/elastic/multiprocessing/api.py:874] failed (exitcode: -11) local_rank: 0\n",
		"an error during cleanup":        raised("<module>", "KeyError: 'x'") + "Exception ignored in: <function close>\n" + raised("__del__", placeholder),
		"a rank that failed later":       top + ofRank(0, raised("<module>", "KeyError: 'x'")),
		"a slower rank":                  ofRank(0, raised("<module>", "KeyError: 'x'")) + top + raised("<module>", "errors.ChildFailedError:"),
		"tests before another command":   "E   " + placeholder + "\n1 failed in 0.1s\nerror: the coverage is too low\n",
	} {
		for _, exception := range exceptions {
			if got := causeOf(strings.ReplaceAll(log, placeholder, exception), nil); got != NoCause {
				t.Errorf("%s: blamed %q on %s", name, got, exception)
			}
		}
	}
	for name, end := range map[string]func(*wire.Job){
		"the host's memory": func(j *wire.Job) { j.Code = model.EndOutOfMemory.String() },
		"a signal":          func(j *wire.Job) { j.Code, j.Signal = model.EndSignaled.String(), "SIGSEGV" },
		"another exit code": func(j *wire.Job) { j.ExitCode = new(3) },
	} {
		for _, exception := range exceptions {
			if got := causeOf(raised("<module>", exception)+"hello\n", end); got != NoCause {
				t.Errorf("%s: blamed %q on %s", name, got, exception)
			}
			if got := causeOf(exception, end); got != NoCause && name != "another exit code" {
				t.Errorf("%s, without further output: blamed %q on %s", name, got, exception)
			}
		}
	}
}

func TestAFatalErrorGetsItsHintDespiteTrailingOutput(t *testing.T) {
	const placeholder = "ERROR_HERE"
	top, caught := raised("<module>", placeholder), raised("main", placeholder)
	for name, log := range map[string]string{
		"nothing":               "epoch 1\n" + top,
		"earlier errors":        raised("<module>", "ModuleNotFoundError: No module named 'other'") + "CUDA error: out of memory\n" + top,
		"a logged exception":    "ERROR:root:failed\n" + caught,
		"a terminal":            strings.ReplaceAll(raised("<module>", "\x1b[1;35m"+placeholder+"\x1b[0m"), "\n", "\r\n"),
		"progress bars":         "\r 10%|# | 1/10 [00:01]" + top + "\rEpoch 0:  10%|# | 1/10 [00:01<00:09, 1.0it/s, loss=2]\n",
		"wandb":                 top + "wandb: Run summary:\nwandb: loss 0.3\nwandb: Find logs at: wandb/run-1/logs\n",
		"rc":                    top + "rc: /home/ann/x was created outside the project, so it stays on box\n",
		"NCCL":                  top + "[rank0]:[W101 10:00:00.1 ProcessGroupNCCL.cpp:1496] Warning: destroy_process_group() was not called\n",
		"leaked semaphores":     top + "resource_tracker.py:254: UserWarning: resource_tracker: 2 leaked semaphores\n  warnings.warn('failed')\n",
		"CUDA's advice":         caught + "CUDA kernel errors might be asynchronously reported\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1\nCompile with `TORCH_USE_CUDA_DSA` to enable\n",
		"JAX's report":          top + "BufferAssignment OOM Debugging.\nPeak buffers:\n" + strings.Repeat("\tOperator: jit(loss)\n", 90),
		"cleanup errors":        top + "Exception ignored in: <function close>\n" + raised("__del__", "AttributeError: no attribute 'x'"),
		"an explicit cause":     caught + "\nThe above exception was the direct cause of the following exception:\n\n" + raised("<module>", "RuntimeError: cannot start"),
		"an exception group":    "  + Exception Group Traceback (most recent call last):\n  | ExceptionGroup: tasks\n  +-+--- 1 ---\n    | " + placeholder + "\n    +------\n",
		"other ranks":           ofRank(1, top) + "step 7: loss 2\n" + ofRank(0, raised("<module>", "RuntimeError: NCCL timed out")) + "step 8\n",
		"Lightning's ranks":     ofRank(1, top) + "[rank: 1] Child process with PID 7 terminated with code 1. Forcefully terminating all other processes\nKilled\n",
		"DeepSpeed":             top + "[2025-01-01 10:00:00,1] [ERROR] [launch.py:325:sigkill_handler] ['python'] exits with return code = 1\n",
		"vLLM":                  "(EngineCore_0 pid=7) " + placeholder + "\n" + raised("<module>", "RuntimeError: Engine core initialization failed. See root cause above."),
		"unittest":              caught + "\n------------\nRan 1 test in 0.1s\n\nFAILED (errors=1)\n",
		"make and time":         top + "make: *** [Makefile:2: train] Error 1\n\nreal\t0m1.0s\nuser\t0m0.9s\nsys\t0m0.1s\n",
		"a wrapper script":      top + "Training failed with exit code 1\nuploading the logs\nSun Jan  3 09:00:00 UTC 2027\ndone\n",
		"a script with a trap":  "tool: " + placeholder + "\n+ cleanup\nCleaning up...\nERROR: training failed, exiting\n",
		"a request to the user": "tool: " + placeholder + "\nPlease run download.sh first\n",
		"srun":                  "0: " + placeholder + "\nsrun: error: box: task 0: Exited with exit code 1\n",
		"C++":                   "terminate called after throwing an instance of 'c10::Error'\n  what():  " + placeholder + "\nframe #0: c10::Error\nAborted (core dumped)\n",
	} {
		for want, exception := range exceptions {
			if got := causeOf(strings.ReplaceAll(log, placeholder, exception), nil); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

// The files in testdata are real output of these programs, with paths and host names replaced.
func TestTheLogsOfRealProgramsGetTheirHints(t *testing.T) {
	for name, want := range map[string]Cause{
		"accelerate": Packages, "dataloader": IgnoredPath, "hydra": IgnoredPath, "lightning": IgnoredPath, "typer": IgnoredPath,
		"pytest": Packages, "pytest-survived": NoCause, "reraised": Packages, "fallback": NoCause,
		"torchrun-import": Packages, "torchrun-oom": UnsuitableGPU, "torchrun-survive": NoCause,
	} {
		log, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		if got := causeOf(string(log), nil); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestASetupIsNotBlamedForAnInstallationThatItRecoveredFrom(t *testing.T) {
	f := failed("train", "ERROR: No matching distribution found for apex\nSuccessfully installed six-1.17\nsh: 3: make: not found\n")
	f.Job.Setup, f.Job.SetupFailed = "pip install apex || true; pip install six; make", true
	if got := (machine{files: []string{".rc.yaml"}}).diagnose(f).Advice.String(); !strings.Contains(got, "edit setup") {
		t.Errorf("got %q, want only the place of the setup", got)
	}
}
