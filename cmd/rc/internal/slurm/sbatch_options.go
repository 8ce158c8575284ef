package slurm

// sbatchSubset returns all options of sbatch from Slurm 22.05 to 25.05, the former ones that scripts still have, and
// those of the plugin pyxis.
func sbatchSubset() subset {
	s := subset{
		name:    "sbatch",
		usage:   []string{"[OPTIONS] [FILE [ARGS]]", "[OPTIONS] --wrap=COMMAND"},
		summary: "Submit a batch script from a file or stdin, and print the job ID.",
		notes: []string{
			"`sbatch` also reads options from `#SBATCH` lines before the script's first command. Environment variables such as " +
				"`SBATCH_PARTITION` override these lines, and the command line overrides both.",
			"Log file names can contain `%j` or `%J` (job ID), `%x` (job name), `%A` (array ID), `%a` (array index), `%u` (user), `%N` " +
				"(host), `%n` (host rank), `%t` (task), `%b` (last digit of the array index), `%r` (restart count) and `%%`.",
			"`--overcommit` does not change the job's resource request, but each `srun` in the script inherits the option. To load your " +
				"login environment, start the script with `#!/bin/bash -l` instead of using `--get-user-env`.",
		},
	}
	add := func(short byte, long, value, text string) {
		r := rule{option{long, short, needsValue}, value, translated, text}
		if value == "" {
			r.argument = noValue
		}
		s.rules = append(s.rules, r)
	}
	add('J', "job-name", "NAME", "job name (default: the script's file name)")
	add('o', "output", "FILE", "file for stdout (default: `slurm-%j.out`, or `slurm-%A_%a.out` in a job array)")
	add('e', "error", "FILE", "file for stderr (default: the stdout file)")
	add(0, "open-mode", "MODE", "`append` to existing log files, or `truncate` them")
	add('D', "chdir", "DIR", "working directory on the host (default: your current directory)")
	add(0, "sync", "DIR", "upload DIR and run the script in the uploaded copy (rc only)")
	add(0, "ignore-changes", "", "submit even if the job would read outdated files; rc remembers these changes (rc only)")
	add(0, "setup", "COMMANDS", "build the script's environment with these commands; requires `--sync` (rc only)")
	add(0, "local-packages", "", "install the packages of the local Python environment before `--setup`; requires `--sync` (rc only)")
	add(0, "rebuild", "", "rebuild the `--setup` environment even if it is cached (rc only)")
	add(0, "results", "PATH", "store this path from the job directory in the cluster when the job finishes; repeatable (rc only)")
	add(0, "no-results", "", "never store the job's result files in the cluster (rc only)")
	add(0, "from", "IDS", "wait for these jobs, and start with their result files; repeatable (rc only)")
	add(0, "export", "LIST", "environment variables to pass: `ALL` (default), `NONE`, `NAME` or `NAME=VALUE`")
	add('t', "time", "TIME", "time limit as `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S`, rounded up to minutes; `0` uses the GPU's time limit")
	add(0, "gres", "gpu[:TYPE][:N]", "GPUs per host; TYPE matches part of the GPU model name")
	add('G', "gpus", "[TYPE:]N", "total GPUs across all hosts")
	add(0, "gpus-per-node", "[TYPE:]N", "GPUs per host")
	add(0, "gpus-per-task", "[TYPE:]N", "GPUs per task")
	add(0, "gpu-bind", "none", "let every task see all of the job's GPUs on its host, even with `--gpus-per-task`")
	add('N', "nodes", "N[-MAX]", "number of hosts; given a range, rc uses the fewest that fit the job")
	add('n', "ntasks", "N", "number of tasks that `srun` starts")
	add(0, "ntasks-per-node", "N", "tasks per host")
	add(0, "tasks-per-node", "N", "alias for `--ntasks-per-node`")
	add(0, "ntasks-per-gpu", "N", "tasks per GPU; each task sees only its own GPU")
	add('c', "cpus-per-task", "N", "require hosts with N CPUs per task")
	add(0, "cpus-per-gpu", "N", "require hosts with N CPUs per GPU")
	add(0, "mem", "SIZE", "memory limit per host (default unit: MiB); `0` means unlimited")
	add(0, "mem-per-cpu", "SIZE", "memory limit per CPU")
	add(0, "mem-per-gpu", "SIZE", "memory limit per GPU")
	s.rules = append(s.rules, rule{option{"exclusive", 0, mayHaveValue}, "", translated, "allocate all GPUs on each host; `srun` and `--mem-per-cpu` then count all of the host's CPUs"})
	add('p', "partition", "NAMES", "select GPUs by their `partition` label; ignored if no device has that label")
	add('C', "constraint", "FEATURES", "select GPUs by model, label name or label value; combine features with `&` and `|`")
	add('w', "nodelist", "HOSTS", "use these hosts, such as `gpu[1-2]`")
	add('x', "exclude", "HOSTS", "exclude these hosts")
	add('a', "array", "LIST[%K]", "submit a job array with these indexes, such as `1,4-20:2`; at most K jobs run concurrently")
	add('d', "dependency", "LIST", "wait for other jobs to succeed (`afterok:ID[:ID]`) or finish (`afterany:ID[:ID]`)")
	add(0, "requeue", "", "requeue the job up to 5 times after a host or GPU failure (default)")
	add(0, "no-requeue", "", "never requeue the job")
	add(0, "signal", "[B:]SIG[@S]", "send SIG to the tasks S seconds before the time limit (default: 60). `B:` signals the script instead. rc may delay the signal until the job has run for 15 seconds")
	add(0, "mail-type", "TYPES", "post to the chat webhook when the job starts and finishes, unless TYPES is `NONE`")
	add(0, "mail-user", "NAMES", "users to mention in chat messages; any `@domain` suffix is dropped")
	add(0, "container-image", "IMAGE", "run the script and its tasks in this image")
	add(0, "container-mounts", "DIR:DIR[:ro]", "mount host directories at the same paths in the container")
	add(0, "wrap", "COMMAND", "submit a shell command, run by `sh`, instead of a script")
	add(0, "parsable", "", "print only the job ID")
	add('W', "wait", "", "wait for the job and return its exit code (for a job array, the highest code)")
	add(0, "test-only", "", "print the equivalent `rc run` command without submitting")
	add('h', "help", "", "print this help")
	add(0, "usage", "", "alias for `--help`")
	add('V', "version", "", "print the version")

	value := func(short byte, long string) option { return option{long, short, needsValue} }
	flag := func(short byte, long string) option { return option{long, short, noValue} }
	optional := func(short byte, long string) option { return option{long, short, mayHaveValue} }
	for _, o := range []option{
		value('A', "account"), value('q', "qos"), value(0, "comment"), value(0, "wckey"), value(0, "hint"),
		value(0, "threads-per-core"), value(0, "gres-flags"), value(0, "wait-all-nodes"),
		flag('O', "overcommit"), flag('s', "oversubscribe"), value(0, "ntasks-per-core"), optional(0, "get-user-env"),
		value(0, "kill-on-invalid-dep"),
	} {
		s.rules = append(s.rules, rule{option: o, treatment: ignored})
	}
	refuse := func(instead string, options ...option) {
		for _, o := range options {
			s.rules = append(s.rules, rule{option: o, treatment: refused, text: instead})
		}
	}
	refuse("request CPUs with `--cpus-per-task`",
		value(0, "cores-per-socket"), value(0, "sockets-per-node"), value('B', "extra-node-info"), value(0, "mincpus"),
		value('S', "core-spec"), value(0, "thread-spec"))
	refuse("use `--ntasks-per-node`", value(0, "ntasks-per-socket"), value(0, "ntasks-per-tres"))
	refuse("use `--gpus-per-node`", value(0, "gpus-per-socket"))
	refuse("use `--gpus-per-task` and `--cpus-per-task`", value(0, "tres-per-task"))
	refuse("use `--gpus-per-task`, or choose a GPU with `SLURM_LOCALID`", value(0, "tres-bind"))
	refuse("bind memory with `numactl` in the script", value(0, "mem-bind"))
	refuse("omit the option; each host runs a block of `--ntasks-per-node` consecutive tasks", value('m', "distribution"))
	refuse("set the host count with `--nodes`", flag(0, "spread-job"), flag(0, "use-min-nodes"))
	refuse("select a rack or another label with `--constraint`",
		flag(0, "contiguous"), value(0, "switches"), value(0, "network"), value(0, "segment"), flag(0, "spread-segments"),
		flag(0, "consolidate-segments"), value(0, "prefer"), value(0, "batch"), value(0, "extra"))
	refuse("select by free disk space, as in `--constraint='disk_free_bytes>=100G'`", value(0, "tmp"))
	refuse("use `--nodelist`", value('F', "nodefile"))
	refuse("use `--chdir`", value(0, "workdir"))
	refuse("run `rc change ID --priority=-1` after submitting", optional(0, "nice"), value(0, "priority"))
	refuse("submit later, for example with `at`, or use `--dependency`", value('b', "begin"), flag('H', "hold"))
	refuse("use `--time`; to limit the wait in the queue, use `rc run --timeout 1h`", value(0, "deadline"), value(0, "time-min"))
	refuse("use `rc run --no-wait`", optional('I', "immediate"))
	refuse("reserve GPUs with `rc hold`", value(0, "reservation"), optional(0, "resv-ports"))
	refuse("a host failure always stops the job; `--requeue` restarts it", optional('k', "no-kill"))
	refuse("choose the cluster with `RC_CONTEXT`", value('M', "clusters"), value(0, "cluster"), value(0, "cluster-constraint"))
	refuse("use `--export`", value(0, "export-file"))
	refuse("redirect stdin in the script: `exec <FILE`", value('i', "input"))
	refuse("use `ulimit` in the script", optional(0, "propagate"))
	refuse("submit while logged in as that user", value(0, "uid"), value(0, "gid"))
	refuse("upload files with `--sync`, or copy them in the script", value(0, "bb"), value(0, "bbf"))
	refuse("view resource usage with `rc describe ID`", value(0, "acctg-freq"), value(0, "profile"))
	refuse("limit concurrent jobs with `--array=LIST%K`", value('L', "licenses"), value(0, "resources"))
	refuse("omit the option; only operators can change host settings",
		value(0, "cpu-freq"), value(0, "gpu-freq"), value(0, "power"), flag(0, "reboot"), value(0, "delay-boot"),
		value(0, "mcs-label"), optional(0, "oom-kill-step"), flag(0, "stepmgr"), optional(0, "x11"))
	refuse("omit the option; rc reads only `#SBATCH` lines", flag(0, "ignore-pbs"))
	refuse("use `--parsable` for less output, or `--test-only` to inspect the request", flag('Q', "quiet"), flag('v', "verbose"))
	refuse("use `--container-image`", value(0, "container"), value(0, "container-id"), value(0, "container-type"), value(0, "image"))
	refuse("use `cd` in the script", value(0, "container-workdir"))
	refuse("omit the option; rc always starts a new, non-root container, mounts your home directory and skips the entrypoint",
		value(0, "container-name"), value(0, "container-save"), flag(0, "container-mount-home"), flag(0, "no-container-mount-home"),
		flag(0, "container-remap-root"), flag(0, "no-container-remap-root"), flag(0, "container-entrypoint"),
		flag(0, "no-container-entrypoint"), flag(0, "container-entrypoint-log"), flag(0, "container-writable"), flag(0, "container-readonly"))
	refuse("use `export` in the script", value(0, "container-env"))
	refuse("launch distributed processes with `srun` or `torchrun` instead of MPI", value(0, "mpi"))
	return s
}

// sbatchVariables returns the translated options that Slurm also reads from variables, by variable.
func sbatchVariables() map[string]string {
	return map[string]string{
		"SBATCH_ARRAY_INX": "array", "SBATCH_CONSTRAINT": "constraint", "SBATCH_CPUS_PER_GPU": "cpus-per-gpu",
		"SBATCH_ERROR": "error", "SBATCH_EXCLUSIVE": "exclusive", "SBATCH_EXPORT": "export", "SBATCH_GPUS": "gpus",
		"SBATCH_GPUS_PER_NODE": "gpus-per-node", "SBATCH_GPUS_PER_TASK": "gpus-per-task", "SBATCH_GRES": "gres",
		"SBATCH_GPU_BIND": "gpu-bind",
		"SBATCH_JOB_NAME": "job-name", "SBATCH_MEM_PER_CPU": "mem-per-cpu", "SBATCH_MEM_PER_GPU": "mem-per-gpu",
		"SBATCH_MEM_PER_NODE": "mem", "SBATCH_NO_REQUEUE": "no-requeue", "SBATCH_OPEN_MODE": "open-mode",
		"SBATCH_OUTPUT": "output", "SBATCH_PARTITION": "partition", "SBATCH_REQUEUE": "requeue", "SBATCH_SIGNAL": "signal",
		"SBATCH_TIMELIMIT": "time", "SBATCH_WAIT": "wait",
	}
}
