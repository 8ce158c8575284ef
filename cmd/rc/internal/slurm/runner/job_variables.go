package runner

import (
	"slices"
	"strings"
)

// jobVariables are the names after SLURM_ that Slurm or this package sets for a job, a step or a task. A name that
// ends in an underscore stands for all that begin with it.
const jobVariables = `
	ARRAY_JOB_ID ARRAY_TASK_ CLUSTER_NAME CPU_BIND CPU_BIND_ CPUS_ON_NODE CPUS_PER_GPU CPUS_PER_TASK DISTRIBUTION DIST_PLANESIZE
	EXPORT_ENV GPU_BIND GPU_FREQ GPUS GPUS_ON_NODE GPUS_PER_ GTIDS HET_SIZE JOBID JOB_ACCOUNT JOB_CONSTRAINTS JOB_CPUS_PER_NODE
	JOB_DEPENDENCY JOB_END_TIME JOB_GID JOB_GPUS JOB_ID JOB_LICENSES JOB_NAME JOB_NODELIST JOB_NUM_NODES JOB_PARTITION JOB_QOS
	JOB_RESERVATION JOB_START_TIME JOB_UID JOB_USER LAUNCH_NODE_IPADDR LOCALID MEM_BIND MEM_BIND_ MEM_PER_ NNODES NODE_ALIASES
	NODEID NODELIST NPROCS NTASKS NTASKS_PER_ OPEN_MODE PRIO_PROCESS PROCID PTY_ RESTART_COUNT SRUN_COMM_ STEPID STEP_ SUBMIT_DIR
	SUBMIT_HOST TASK_PID TASKS_PER_NODE THREADS_PER_CORE TOPOLOGY_ADDR TOPOLOGY_ADDR_PATTERN TRES_BIND TRES_PER_TASK UMASK
	WORKING_CLUSTER`

// DescribesJob reports whether a SLURM_* variable describes the job in which it is set, and is wrong in another
// job. The other ones are options of the commands, or belong to a site.
func DescribesJob(name string) bool {
	name, ok := strings.CutPrefix(name, "SLURM_")
	return ok && slices.ContainsFunc(strings.Fields(jobVariables), func(known string) bool {
		matchesPrefix := strings.HasSuffix(known, "_") && strings.HasPrefix(name, known)
		return name == known || matchesPrefix
	})
}
