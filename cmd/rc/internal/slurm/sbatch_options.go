package slurm

// sbatchSubset returns all options of sbatch from Slurm 22.05 to 25.05, the former ones that scripts still have, and
// those of the plugin pyxis.
func sbatchSubset() subset {
	s := subset{
		name:    "sbatch",
		usage:   []string{"[OPTIONS] [FILE [ARGS]]", "[OPTIONS] --wrap=COMMAND"},
		summary: "Submit a script, from a file or from stdin, and print the number of its job.",
		notes: []string{
			"Options also come from the `#SBATCH` lines before the first command. Variables such as `SBATCH_PARTITION` " +
				"override these lines, and the command line overrides both.",
			"File names can contain `%j` or `%J` (job), `%x` (name), `%A` (array), `%a` (index), `%u` (user), `%N` (host), " +
				"`%n` (its rank), `%t` (task), `%b` (last digit of the index), `%r` (number of restarts) and `%%`.",
			"`--overcommit` does not change what the job requests, but each `srun` of the script inherits it. For the variables of " +
				"`--get-user-env`, begin the script with `#!/bin/bash -l`.",
		},
	}
	add := func(short byte, long, value, text string) {
		r := rule{option{long, short, needsValue}, value, translated, text}
		if value == "" {
			r.argument = noValue
		}
		s.rules = append(s.rules, r)
	}
	add('J', "job-name", "NAME", "name of the job; the default is the name of the file")
	add('o', "output", "FILE", "file for stdout; the default is `slurm-%j.out`, in an array `slurm-%A_%a.out`")
	add('e', "error", "FILE", "file for stderr; the default is that for stdout")
	add(0, "open-mode", "MODE", "`append` to the output files, or `truncate` them")
	add('D', "chdir", "DIR", "directory on the host; the default is your current one")
	add(0, "sync", "DIR", "only in rc: send a directory, and start in a copy of it")
	add(0, "setup", "COMMANDS", "only in rc: with `--sync`, build an environment with these commands, and run the script in it")
	add(0, "rebuild", "", "only in rc: build that environment even if the host has one that fits")
	add(0, "results", "PATH", "only in rc: store this path of the job's own directory at its end; can be repeated")
	add(0, "no-results", "", "only in rc: never store the files that the job writes")
	add(0, "from", "IDS", "only in rc: start after these jobs, with their results; can be repeated")
	add(0, "export", "LIST", "variables for the job: `ALL` (the default), `NONE`, `NAME` or `NAME=VALUE`")
	add('t', "time", "TIME", "time limit as `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S`, rounded up to minutes; `0` means the limit of the device")
	add(0, "gres", "gpu[:TYPE][:N]", "GPUs on each host; a type is a part of the label `model`")
	add('G', "gpus", "[TYPE:]N", "GPUs on all hosts together")
	add(0, "gpus-per-node", "[TYPE:]N", "GPUs on each host")
	add(0, "gpus-per-task", "[TYPE:]N", "GPUs for each task")
	add(0, "gpu-bind", "none", "show each task all GPUs of the job on its host, also with `--gpus-per-task`")
	add('N', "nodes", "N[-MAX]", "number of hosts; of a range, the lowest that fits")
	add('n', "ntasks", "N", "number of tasks that `srun` starts")
	add(0, "ntasks-per-node", "N", "tasks on each host")
	add(0, "tasks-per-node", "N", "the same as `--ntasks-per-node`")
	add(0, "ntasks-per-gpu", "N", "tasks for each GPU; each task sees only its GPU")
	add('c', "cpus-per-task", "N", "use hosts with this many CPUs for each task")
	add(0, "cpus-per-gpu", "N", "use hosts with this many CPUs for each GPU")
	add(0, "mem", "SIZE", "memory limit on each host, in MiB without a unit; `0` is no limit")
	add(0, "mem-per-cpu", "SIZE", "memory limit, for each CPU")
	add(0, "mem-per-gpu", "SIZE", "memory limit, for each GPU")
	s.rules = append(s.rules, rule{option{"exclusive", 0, mayHaveValue}, "", translated, "use all GPUs of each host, and all its CPUs for `srun` and `--mem-per-cpu`"})
	add('p', "partition", "NAMES", "select by the label `partition`; ignored if no device has it")
	add('C', "constraint", "FEATURES", "select by models, or by names or values of labels, with `&` and `|`")
	add('w', "nodelist", "HOSTS", "use these hosts, such as `gpu[1-2]`")
	add('x', "exclude", "HOSTS", "do not use these hosts")
	add('a', "array", "LIST[%K]", "one job for each index, such as `1,4-20:2`; at most K run at once")
	add('d', "dependency", "LIST", "wait for `afterok:ID[:ID]` and `afterany:ID[:ID]`")
	add(0, "requeue", "", "queue the job again if its host or device fails, up to 5 times; this is the default")
	add(0, "no-requeue", "", "never queue the job again")
	add(0, "signal", "[B:]SIG[@S]", "signal the tasks S seconds (60) before the time limit; with `B:`, the script. A signal that is due in the first 15 seconds can be delayed until then")
	add(0, "mail-type", "TYPES", "except with `NONE`, report the start and the end in the chat of the cluster")
	add(0, "mail-user", "NAMES", "whom the messages mention, without the part from `@`")
	add(0, "container-image", "IMAGE", "run the script and its tasks in this image")
	add(0, "container-mounts", "DIR:DIR[:ro]", "directories of the host in the container, at the same path")
	add(0, "wrap", "COMMAND", "submit a line for `sh` instead of a file")
	add(0, "parsable", "", "print only the number")
	add('W', "wait", "", "wait for the end, and exit like the job; for an array, with the highest code")
	add(0, "test-only", "", "print the `rc run` line, and submit nothing")
	add('h', "help", "", "print this help")
	add(0, "usage", "", "the same as `--help`")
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
	refuse("remove it, and request CPUs with `--cpus-per-task`",
		value(0, "cores-per-socket"), value(0, "sockets-per-node"), value('B', "extra-node-info"), value(0, "mincpus"),
		value('S', "core-spec"), value(0, "thread-spec"))
	refuse("use `--ntasks-per-node`", value(0, "ntasks-per-socket"), value(0, "ntasks-per-tres"))
	refuse("use `--gpus-per-node`", value(0, "gpus-per-socket"))
	refuse("use `--gpus-per-task` and `--cpus-per-task`", value(0, "tres-per-task"))
	refuse("use `--gpus-per-task`, or choose a GPU with `SLURM_LOCALID`", value(0, "tres-bind"))
	refuse("remove it, and bind with `numactl` in the script", value(0, "mem-bind"))
	refuse("remove it; hosts get their tasks in blocks, whose size is `--ntasks-per-node`", value('m', "distribution"))
	refuse("give the number of hosts with `--nodes`", flag(0, "spread-job"), flag(0, "use-min-nodes"))
	refuse("select a rack or another label with `--constraint`",
		flag(0, "contiguous"), value(0, "switches"), value(0, "network"), value(0, "segment"), flag(0, "spread-segments"),
		flag(0, "consolidate-segments"), value(0, "prefer"), value(0, "batch"), value(0, "extra"))
	refuse("select by free disk space, as in `--constraint='disk_free_bytes>=100G'`", value(0, "tmp"))
	refuse("use `--nodelist`", value('F', "nodefile"))
	refuse("use `--chdir`", value(0, "workdir"))
	refuse("remove it, and run `rc change ID --priority=-1` after the submit", optional(0, "nice"), value(0, "priority"))
	refuse("submit later, for example with `at`, or use `--dependency`", value('b', "begin"), flag('H', "hold"))
	refuse("use `--time`; to limit the wait in the queue, use `rc run --timeout 1h`", value(0, "deadline"), value(0, "time-min"))
	refuse("use `rc run --no-wait`", optional('I', "immediate"))
	refuse("remove it; to reserve devices, use `rc hold`", value(0, "reservation"), optional(0, "resv-ports"))
	refuse("remove it; a job ends when one of its hosts fails, and `--requeue` starts it again", optional('k', "no-kill"))
	refuse("choose the cluster with `RC_CONTEXT`", value('M', "clusters"), value(0, "cluster"), value(0, "cluster-constraint"))
	refuse("use `--export`", value(0, "export-file"))
	refuse("redirect stdin in the script: `exec <FILE`", value('i', "input"))
	refuse("use `ulimit` in the script", optional(0, "propagate"))
	refuse("submit with the login of that user", value(0, "uid"), value(0, "gid"))
	refuse("send files with `--sync`, or copy them in the script", value(0, "bb"), value(0, "bbf"))
	refuse("remove it; `rc describe ID` shows what a job has used", value(0, "acctg-freq"), value(0, "profile"))
	refuse("remove it; to run few jobs at once, use `--array=LIST%K`", value('L', "licenses"), value(0, "resources"))
	refuse("remove it; only an operator can change the settings of a host",
		value(0, "cpu-freq"), value(0, "gpu-freq"), value(0, "power"), flag(0, "reboot"), value(0, "delay-boot"),
		value(0, "mcs-label"), optional(0, "oom-kill-step"), flag(0, "stepmgr"), optional(0, "x11"))
	refuse("remove it; only `#SBATCH` lines are read", flag(0, "ignore-pbs"))
	refuse("remove it; `--parsable` prints less, and `--test-only` more", flag('Q', "quiet"), flag('v', "verbose"))
	refuse("use `--container-image`", value(0, "container"), value(0, "container-id"), value(0, "container-type"), value(0, "image"))
	refuse("use `cd` in the script", value(0, "container-workdir"))
	refuse("remove it; each container is new, has your home directory, and runs without its entrypoint or root rights",
		value(0, "container-name"), value(0, "container-save"), flag(0, "container-mount-home"), flag(0, "no-container-mount-home"),
		flag(0, "container-remap-root"), flag(0, "no-container-remap-root"), flag(0, "container-entrypoint"),
		flag(0, "no-container-entrypoint"), flag(0, "container-entrypoint-log"), flag(0, "container-writable"), flag(0, "container-readonly"))
	refuse("use `export` in the script", value(0, "container-env"))
	refuse("remove it; MPI is not supported, so start ranks with `srun` or `torchrun`", value(0, "mpi"))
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
