package foreign

import (
	"slices"
	"strings"
)

// Entry is the advice for some words.
type Entry struct {
	Verbs  string // commands of rc in which the words occur, separated by spaces; "" for commands of rc itself
	Words  string // separated by spaces
	Advice string // the end of a message
}

// Commands contains the advice for unknown commands.
var Commands = []Entry{
	{"", "serve", "controllers run as rcd serve"},
	{"", "worker", "GPU hosts run rcd agent"},
	{"", "queue sprio ls list pods container containers", "use rc ps"},
	{"", "get", "use rc ps, rc jobs, rc devices or rc hosts"},
	{"", "nodes node", "use rc hosts"},
	{"", "gpus", "use rc devices"},
	{"", "sinfo", "use rc devices or rc hosts"},
	{"", "submit batch", "use rc run --detach, or rc sbatch for a Slurm script"},
	{"", "apply create start", "use rc run --detach"},
	{"", "cancel stop abort terminate", "use rc kill"},
	{"", "delete rm remove", "stop a job with rc kill; finished jobs are removed automatically"},
	{"", "prune", "finished jobs are removed automatically; rc settings shows when"},
	{"", "retry rerun restart resubmit rollout", "use rc again, or rc requeue for a running job"},
	{"", "lock reserve salloc alloc allocate", "use rc hold"},
	{"", "unlock", "use rc release"},
	{"", "shell", "use rc run --tty"},
	{"", "debug", "use rc exec --tty"},
	{"", "history", "use rc jobs"},
	{"", "sreport sshare", "use rc usage"},
	{"", "sacctmgr", "use rc quota for limits, rc group for teams, or rc token for users"},
	{"", "inspect show sstat seff", "use rc describe"},
	{"", "top stats", "use rc describe for a job's resource usage, or rc devices"},
	{"", "sdiag info cluster-info", "use rc status"},
	{"", "sattach", "use rc attach"},
	{"", "tail", "use rc logs --follow"},
	{"", "sbcast scp rsync copy", "use rc cp"},
	{"", "cat", "use rc logs JOB for its output, or rc cp JOB:FILE - for a file"},
	{"", "logoff signout", "use rc logout"},
	{"", "port-forward port expose", "use rc forward"},
	{"", "proxy dashboard sview", "use rc ui"},
	{"", "cordon taint", "use rc drain --detach"},
	{"", "uncordon resume", "use rc undrain for a host, or rc clear for a device"},
	{"", "pause unpause suspend", "a job cannot be paused; stop it with rc kill"},
	{"", "edit patch update scale", "use rc change for a queued job, or rc extend for a running one"},
	{"", "config", "use rc context for client configuration, or rc settings for cluster settings"},
	{"", "auth", "use rc whoami or rc login"},
	{"", "pull images build", "hosts pull images automatically; use rc run --image"},
	{"slurm", "uninstall remove", "remove the six links from their directory"},
	{"service", "create add run deploy update", "use rc service set"},
	{"service", "ls ps", "use rc service list"},
	{"service", "restart", "use rc service stop, and then rc service start"},
	{"token", "delete rm remove", "use rc token revoke"},
	{"token", "add new", "use rc token create"},
	{"token", "ls get", "use rc token list"},
	{"context", "use-context set switch", "use rc context use"},
	{"context", "get-contexts ls", "use rc context list"},
	{"context", "current-context view inspect", "use rc context show"},
	{"context", "create add set-context", "use rc login"},
}

// Flags contains the advice for unknown flags. The first entry that matches applies.
var Flags = []Entry{
	// The same short flag means different things in different tools, so the advice says which
	// meaning it assumes.
	{"run", "-q", "for Slurm's QOS, use --priority"},
	{"run", "-N", "for Slurm's node count, use --hosts"},
	{"run", "-a", "for Slurm's job arrays, use --each, such as --each i=0-9, and --at-once for the limit after %"},
	{"run", "-W", "omit it, because rc run waits for the job unless you use --detach"},
	{"run exec", "-D", "for Slurm's working directory, use --cwd"},
	{"run exec", "-e", "for Docker's variables, use --env; for Slurm's error file, read the output with rc logs"},
	{"run exec", "-u", "for Slurm's unbuffered output, use --env PYTHONUNBUFFERED=1; Docker's user has no equivalent"},
	{"run exec", "-v", "for Docker's volumes, use rc run --volume PATH=DIR, or --mount with --image"},
	{"run hold", "-A", "Slurm's account is not needed, because usage is counted by submitter"},
	{"run hold", "-C", "for Slurm's constraints, select devices by their labels with --select"},
	{"run hold", "-c", "for Slurm's CPUs per task, use --cpus to choose a host with enough CPUs"},
	{"run hold", "-G", "for Slurm's GPU count, use --gpus, such as --gpus 2"},
	{"run hold", "-I", "for Slurm's immediate start, use --no-wait"},
	{"run hold", "-J", "for Slurm's job name, use --name"},
	{"run hold", "-l", "for kubectl's label selector, use --select"},
	{"run hold", "-m", "for Docker's memory limit, use --mem, such as --mem 64G"},
	{"run hold", "-x", "for Slurm's excluded nodes, use --select host!=NAME"},
	{"kill", "-A", "there are no Slurm accounts; use --mine for all your jobs, or --user NAME for another user's jobs"},
	{"ps jobs", "-A", "there are no Slurm accounts or namespaces, and the jobs of all users are listed"},
	{"ps jobs devices hosts", "-q", "for a list of only IDs, use -o name"},
	{"ps jobs devices hosts", "-i", "for Slurm's repeated listing, use --watch"},

	{"hold ssh", "--time -t --time-limit --max-runtime", "the time limit is --ttl, such as --ttl 2h"},
	{"run exec", "--time --time-limit --walltime --ttl", "the time limit is --max-runtime, such as --max-runtime 2h"},
	{"run exec", "-t", "use --max-runtime for a time limit, or --tty for a terminal"},
	{"run exec", "--pty -it -ti -i --interactive --stdin", "use --tty for a terminal; a pipe or a file as stdin needs no flag"},
	{"run exec", "--chdir --workdir", "use --cwd"},
	{"run exec", "-w", "use --cwd for the directory, or rc run --select host=NAME for the host"},
	{"run exec", "--export", "use --env for each variable, or --env-file"},
	{"run exec", "--error", "the cluster stores the output; read it with rc logs"},
	{"run exec", "--volume --volumes-from --container-mounts", "use rc run --volume PATH=DIR, or --mount with --image"},
	{"run exec", "--container --container-image", "use --image"},
	{"run exec", "--rm", "omit it, because containers are always removed"},
	{"run exec", "--command --wrap", "put the command after --"},
	{"run exec", "--user --uid", "the host chooses the job's Unix account; --as sets only the submitter name"},
	{"run hold", "--gres --gpus-per-node --gpus-per-task --gpu", "use --gpus, such as --gpus 2"},
	{"run", "--nodes", "use --hosts"},
	{"run", "--ntasks --ntasks-per-node --replicas", "the command runs once on each host; use --gpus and --hosts"},
	{"run hold", "--nodelist --node", "use --select host=NAME"},
	{"run hold", "--exclude", "use --select host!=NAME"},
	{"run hold", "--constraint --partition --selector", "select devices by their labels with --select"},
	{"run hold", "-p", "use --select instead of a partition, or rc forward for a port"},
	{"run hold", "--publish --port --expose", "use rc forward while it runs"},
	{"run hold", "--mem-per-cpu --mem-per-gpu --memory", "use --mem with the total for the job, such as --mem 64G"},
	{"run hold", "--cpus-per-task --cpus-per-gpu", "use --cpus to choose a host with enough CPUs"},
	{"run hold", "--limits --requests", "use --gpus, --mem and --cpus"},
	{"run hold", "--shm-size", "omit it, because each GPU comes with a share of the CPUs and memory"},
	{"run hold", "--exclusive", "omit it, because only jobs with --vram share a GPU"},
	{"run hold", "--gpu-memory --gpu-mem --gpumem --gpu-fraction", "use --vram with the most that the job needs, such as --vram 10G"},
	{"run hold", "--account", "omit it, because usage is counted by submitter"},
	{"run hold", "--immediate", "use --no-wait"},
	{"run hold", "--mail-user --mail-type", "use --notify"},
	{"run hold", "--deadline --pod-running-timeout", "--timeout limits the time in the queue"},
	{"hold", "-d --device", "pass the device as an argument; to hold it in the background, use --detach"},
	{"hold", "--comment", "use --reason"},
	{"run hold", "--job-name --comment", "use --name"},
	{"run", "--nice --qos", "use --priority"},
	{"run", "--restart --retry", "use --retries, which applies if the host or device fails"},
	{"run", "--signal --stop-signal", "use --grace-signal, such as --grace-signal=USR1@5m"},
	{"run", "--test-only --dry-run", "use --explain"},
	{"run", "--parsable", "--detach prints only the ID"},
	{"run", "--wait --attach", "omit it, because rc run waits unless you use --detach"},
	{"run", "--jobid --overlap", "use --in, or rc exec"},
	{"run", "--array", "use --each, such as --each i=0-9, and --at-once for the limit after %"},
	{"run", "--parallelism --max-parallel --max-concurrent", "use --at-once with --each"},
	{"run", "--completions --sweep --matrix --foreach --for-each", "use --each, such as --each seed=0-9"},
	{"run hold", "--dependency", "use --after, or --after-any"},
	{"run", "--begin", "use sleep before rc run"},
	{"kill", "--all -a --me", "use --mine for all your jobs, or --user NAME for another user's jobs"},
	{"kill", "-u --submitter", "use --user"},
	{"requeue", "--mine --all --name --user", "pass job IDs, for example from rc jobs --mine --state running -o name"},
	{"kill", "--signal -s", "rc kill only stops a job; send a signal with rc exec JOB -- kill"},
	{"kill", "--force -f -9 --grace-period --now --time", "omit it, because the host kills processes that ignore SIGTERM; if the host is down, use rc release --force"},
	{"kill", "-n --jobname", "use --name"},
	{"kill", "--state -t --partition -p --selector -l", "pass job IDs, for example from rc jobs --mine --state queued --all -o name"},
	{"release", "--all -a --mine --me --user -u", "use rc kill --mine or rc kill --user NAME"},
	{"ps jobs", "--me", "use --mine"},
	{"ps jobs", "--user -u", "use --mine, or rc jobs --submitter NAME"},
	{"ps", "--all -a --last", "rc jobs also lists finished jobs"},
	{"ps jobs", "--states --state --status -t -s --filter -f --field-selector", "use rc jobs --state, --device or --submitter"},
	{"ps jobs", "--failed", "use rc jobs --state failed"},
	{"ps jobs", "--running", "use rc jobs --state running"},
	{"ps jobs", "--queued --pending", "use rc jobs --state queued"},
	{"ps jobs", "--succeeded --completed", "use rc jobs --state succeeded"},
	{"ps jobs", "--job --jobs -j", "use rc describe"},
	{"ps jobs", "--all-namespaces --allusers", "omit it, because the jobs of all users are listed"},
	{"ps", "--start", "omit it, because the START column shows the expected start"},
	{"jobs", "--last --tail", "use --limit"},
	{"ps jobs devices hosts", "--quiet --noheader --no-headers", "use -o name"},
	{"ps jobs devices hosts", "--long --no-trunc --show-labels", "use -o wide"},
	{"ps jobs devices hosts describe", "--format --json --template --parsable", "use -o json"},
	{"ps jobs devices hosts", "--iterate --follow", "use --watch"},
	{"devices", "--selector -l --partition -p --filter", "use --select"},
	{"devices", "--Node -N --nodes", "use rc hosts"},
	{"logs", "-n --lines", "use --tail"},
	{"logs", "-t", "use --timestamps"},
	{"logs", "--since-time", "use --since"},
	{"logs", "--container -c", "use --rank to select one host of a multi-node job"},
	{"drain", "--force --grace-period --timeout", "--deadline stops the remaining jobs after a time"},
	{"drain", "--ignore-daemonsets --delete-emptydir-data", "omit it"},
	{"cp", "--recursive -r -a --archive", "omit it, because directories are always copied recursively"},
}

// Command returns the advice for an unknown command below verb, or "". verb is "" for rc itself.
func Command(verb, word string) string { return find(Commands, verb, word) }

// Flag returns the advice for an unknown flag of verb, which may have its value attached, or "".
func Flag(verb, word string) string { return find(Flags, verb, FlagName(word)) }

// FlagName returns a flag without its attached value: --time for --time=60, and -N for -N2.
func FlagName(word string) string {
	name, _, _ := strings.Cut(word, "=")
	if strings.HasPrefix(name, "--") || len(name) <= 2 || name == "-it" || name == "-ti" {
		return name
	}
	return name[:2]
}

func find(entries []Entry, verb, word string) string {
	for _, e := range entries {
		if slices.Contains(strings.Split(e.Verbs, " "), verb) && slices.Contains(strings.Fields(e.Words), word) {
			return e.Advice
		}
	}
	return ""
}
