package slurm

// srunSubset returns all options of Slurm's srun, and those that pyxis adds for containers.
func srunSubset() subset {
	const (
		ofJob     = "pass the option to `sbatch`"
		inScript  = "run the prolog or epilog from the batch script or the task's command"
		container = "pass `--container-image` and `--container-mounts` to `sbatch`, which runs all tasks in that image"
		mpi       = "start distributed programs with torchrun, or let them read SLURM_PROCID"
		account   = "omit the option; tasks run in the job's Unix account"
	)
	rules := []rule{
		{option{"nodes", 'N', needsValue}, "N", translated, "use N of the job's hosts"},
		{option{"ntasks", 'n', needsValue}, "N", translated, "number of tasks (default: the job's task count, or one per host)"},
		{option{"ntasks-per-node", 0, needsValue}, "N", translated, "tasks per host"},
		{option{"tasks-per-node", 0, needsValue}, "N", translated, "alias for `--ntasks-per-node`"},
		{option{"nodelist", 'w', needsValue}, "HOSTS", translated, "use these hosts from the job's allocation"},
		{option{"exclude", 'x', needsValue}, "HOSTS", translated, "exclude these hosts"},
		{option{"relative", 'r', needsValue}, "N", translated, "skip the job's first N hosts"},
		{option{"distribution", 'm', needsValue}, "ORDER", translated, "assign tasks to hosts consecutively (`block`) or round-robin (`cyclic`)"},
		{option{"cpus-per-task", 'c', needsValue}, "N", translated, "allocate N of the job's CPUs per task"},
		{option{"gpus-per-task", 0, needsValue}, "N", translated, "GPUs per task; each task sees only its own GPUs"},
		{option{"gpu-bind", 0, needsValue}, "TYPE", translated, "which GPUs a task sees: all of the step's GPUs (`none`), N of its own (`per_task:N`), or one shared by N tasks (`single:N`)"},
		{option{"gres", 0, needsValue}, "gpu:N", translated, "use N of the job's GPUs per host"},
		{option{"gpus-per-node", 0, needsValue}, "N", translated, "alias for `--gres=gpu:N`"},
		{option{"gpus", 'G', needsValue}, "N", translated, "use N of the job's GPUs in total"},
		{option{"overlap", 0, noValue}, "", translated, "start immediately, sharing CPUs and GPUs with other steps"},
		{option{"overcommit", 'O', noValue}, "", translated, "allow more tasks than the job has CPUs"},
		{option{"exact", 0, noValue}, "", translated, "use only the requested CPUs, leaving the rest for other steps; implied by `--cpus-per-task`"},
		{option{"whole", 0, noValue}, "", translated, "use all of the job's CPUs on the step's hosts (default)"},
		{option{"exclusive", 0, mayHaveValue}, "", translated, "alias for `--exact`"},
		{option{"output", 'o', needsValue}, "PATTERN", translated, "write task logs to files; `%t` expands to the task number"},
		{option{"error", 'e', needsValue}, "PATTERN", translated, "write stderr to separate files"},
		{option{"input", 'i', needsValue}, "PATTERN", translated, "read each task's stdin from a file, such as `in.%t`. Instead of a file, give a task number to send stdin only to that task, or `none` to disable stdin"},
		{option{"open-mode", 0, needsValue}, "MODE", translated, "`append` to existing log files, or `truncate` them"},
		{option{"label", 'l', noValue}, "", translated, "prefix each log line with its task number"},
		{option{"unbuffered", 'u', noValue}, "", translated, "forward stdout and stderr without line buffering"},
		{option{"export", 0, needsValue}, "LIST", translated, "environment variables to pass: `ALL`, `NONE`, `NAME` or `NAME=VALUE`"},
		{option{"chdir", 'D', needsValue}, "DIR", translated, "start the tasks in this directory"},
		{option{"kill-on-bad-exit", 'K', mayHaveValue}, "0|1", translated, "stop all tasks when one fails"},
		{option{"wait", 'W', needsValue}, "SECONDS", translated, "kill the remaining tasks this long after the first task exits; 0 waits forever"},
		{option{"time", 't', needsValue}, "TIME", translated, "stop the tasks after this time"},
		{option{"jobid", 0, needsValue}, "ID", translated, "accepts only the current job's ID; to run in another job, use `rc exec`"},
		{option{"mpi", 0, needsValue}, "none", translated, "start tasks without MPI (default)"},
		{option{"quiet", 'Q', noValue}, "", translated, "print only errors"},
		{option{"help", 'h', noValue}, "", translated, "print this help"},
		{option{"usage", 0, noValue}, "", translated, "alias for `--help`"},
		{option{"version", 'V', noValue}, "", translated, "print the version"},
	}
	add := func(t treatment, text string, options ...option) {
		for _, o := range options {
			rules = append(rules, rule{option: o, treatment: t, text: text})
		}
	}
	valued := func(names ...string) (options []option) {
		for _, name := range names {
			options = append(options, option{long: name, argument: needsValue})
		}
		return options
	}
	add(ignored, "", valued("cpu-bind", "cpu_bind", "mem-bind", "accel-bind", "hint", "threads-per-core", "cpus-per-gpu", "gres-flags",
		"mem", "mem-per-cpu", "mem-per-gpu", "comment", "wckey", "msg-timeout", "slurmd-debug", "ntasks-per-core")...)
	add(ignored, "", option{"job-name", 'J', needsValue}, option{"account", 'A', needsValue}, option{"partition", 'p', needsValue},
		option{"qos", 'q', needsValue}, option{"constraint", 'C', needsValue}, option{"oversubscribe", 's', noValue},
		option{"verbose", 'v', noValue}, option{"disable-status", 'X', noValue}, option{"quit-on-interrupt", 0, noValue},
		option{"threads", 'T', needsValue})
	add(refused, ofJob, append(valued("mail-type", "mail-user", "signal"), option{"dependency", 'd', needsValue}, option{"test-only", 0, noValue})...)
	add(refused, "omit the option; a step starts as soon as its job has free CPUs and GPUs", append(
		valued("cluster-constraint", "deadline", "delay-boot", "mcs-label", "mincpus", "network", "power", "prefer", "priority",
			"reservation", "switches", "time-min", "tmp"),
		option{"begin", 'b', needsValue}, option{"clusters", 'M', needsValue}, option{"contiguous", 0, noValue}, option{"hold", 'H', noValue},
		option{"immediate", 'I', mayHaveValue}, option{"licenses", 'L', needsValue}, option{"nice", 0, mayHaveValue},
		option{"no-allocate", 'Z', noValue}, option{"reboot", 0, noValue}, option{"spread-job", 0, noValue}, option{"use-min-nodes", 0, noValue})...)
	add(refused, "use `--ntasks-per-node`, `--cpus-per-task` and `--gpus-per-task`", append(
		valued("cores-per-socket", "gpus-per-socket", "ntasks-per-gpu", "ntasks-per-socket", "sockets-per-node", "thread-spec"),
		option{"core-spec", 'S', needsValue}, option{"extra-node-info", 'B', needsValue})...)
	add(refused, "use a shared directory, or `sbatch --sync DIR`", append(valued("bb", "bbf", "bcast-exclude"),
		option{"bcast", 0, mayHaveValue}, option{"compress", 0, mayHaveValue}, option{"send-libs", 0, mayHaveValue})...)
	add(refused, container, append(valued("container", "container-image", "container-mounts", "container-name", "container-env", "container-save"),
		option{"container-mount-home", 0, noValue}, option{"no-container-mount-home", 0, noValue}, option{"container-writable", 0, noValue},
		option{"container-remap-root", 0, noValue}, option{"no-container-remap-root", 0, noValue}, option{"container-readonly", 0, noValue},
		option{"container-entrypoint", 0, noValue}, option{"no-container-entrypoint", 0, noValue})...)
	add(refused, "use `--chdir`", valued("container-workdir")...)
	add(refused, inScript, valued("prolog", "epilog", "task-prolog", "task-epilog")...)
	add(refused, account, valued("uid", "gid")...)
	add(refused, mpi, option{"resv-ports", 0, mayHaveValue})
	add(refused, "view resource usage with `rc describe`", valued("acctg-freq", "profile")...)
	add(refused, "omit the option; only operators can set clock speeds", valued("cpu-freq", "gpu-freq")...)
	add(refused, "run one `srun` per program, or branch on `SLURM_PROCID`", option{"multi-prog", 0, noValue}, option{"het-group", 0, needsValue})
	add(refused, "list the hosts with `--nodelist`", option{"nodefile", 'F', needsValue})
	add(refused, "a host failure always stops the job; `sbatch --requeue` restarts it", option{"no-kill", 'k', mayHaveValue})
	add(refused, "copy the `SLURM_*` values that tasks need into other environment variables", option{"preserve-env", 'E', noValue})
	add(refused, "tasks inherit the script's ulimit -c, -l, -n and -s; set other limits in the task's command", option{"propagate", 0, mayHaveValue})
	add(refused, "inside a job, open a terminal with `rc exec --tty JOB`", option{"pty", 0, noValue})
	add(refused, "use `rc ssh`", option{"x11", 0, mayHaveValue})
	return subset{
		name:    "srun",
		usage:   []string{"[OPTIONS] COMMAND [ARGS]"},
		summary: "Run parallel tasks in the current job, or in a new job.",
		rules:   rules,
		notes: []string{
			"Each `srun` call inside a job is a step. As in Slurm, a step uses all of the job's CPUs and GPUs on its hosts, so other steps" +
				" wait. To run steps concurrently, divide the resources, as in `--exact -n1 --gpus=1`, or use `--overlap`.",
			"`srun` returns the highest exit code among its tasks.",
			"Outside a job, `srun` submits a new job and forwards its stdin, stdout and stderr. Ctrl-C stops the job. In this mode, `srun`" +
				" accepts `sbatch` options that a step ignores or rejects, such as `--partition`, `--mem` and `--container-image`.",
			"`--pty` connects task 0 to your terminal: `srun --gres=gpu:1 --pty bash`. The option works only outside a job, and on a single host.",
		},
	}
}
