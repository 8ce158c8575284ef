package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

func scontrolSubset() subset {
	const oneCluster = "choose the cluster with `rc --context NAME scontrol`"
	return subset{
		name: "scontrol", usage: []string{"show job [ID]", "show hostnames [HOSTLIST]", "requeue ID ..."},
		summary: "Show job details, expand a host list, or requeue jobs.",
		rules: []rule{
			{option{"oneliner", 'o', noValue}, "", translated, "print one line per job"},
			{option{"help", 'h', noValue}, "", translated, "print this help"},
			{option{"usage", 0, noValue}, "", translated, "alias for `--help`"},
			{option{"version", 'V', noValue}, "", translated, "print the version"},
			{option{"all", 'a', noValue}, "", ignored, ""},
			{option{"details", 'd', noValue}, "", ignored, ""},
			{option{"future", 'F', noValue}, "", ignored, ""},
			{option{"hide", 0, noValue}, "", ignored, ""},
			{option{"local", 0, noValue}, "", ignored, ""},
			{option{"quiet", 'Q', noValue}, "", ignored, ""},
			{option{"verbose", 'v', noValue}, "", ignored, ""},
			{option{"clusters", 'M', needsValue}, "", refused, oneCluster},
			{option{"federation", 0, noValue}, "", refused, oneCluster},
			{option{"sibling", 0, noValue}, "", refused, oneCluster},
			{option{"uid", 'u', needsValue}, "", refused, "omit the option; administrators can requeue any job"},
		},
		notes: []string{
			"`show job` prints fields such as `JobState`, `TimeLimit`, `EndTime` and `Restarts`. Only the job's owner and the job itself " +
				"can see `Command`, `WorkDir`, `StdOut` and `StdErr`. With `--sync`, these paths refer to the uploaded directory on the host.",
			"`show hostnames` prints one host per line, and defaults to the current job's hosts. Inside a job, hostnames that do not resolve are replaced with addresses.",
			"`requeue` stops a job and returns it to the queue. A job can requeue itself without `rc login`. To rerun a finished job, use `rc again`.",
		},
	}
}

// scontrolAdvice has the words of scontrol that are refused, and what to use instead.
var scontrolAdvice = [][2]string{
	{"step steps listpids pidinfo", "use squeue -j, sacct -j or rc describe"},
	{"node nodes partition partitions topology slurmd", "use rc hosts or rc devices"},
	{"hostlist hostlistsorted", "join the names with commas"},
	{"config reconfigure", "use rc settings"},
	{"assoc_mgr", "use rc quota"},
	{"reservation reservations create delete", "reserve devices with rc hold"},
	{"update top", "use rc change for a queued job, rc extend for a running one, or rc drain and rc undrain for a host"},
	{"hold uhold release requeuehold suspend resume", "a job cannot be held or paused; use scancel, and later rc again"},
	{"reboot cancel_reboot", "use rc drain and rc undrain"},
	{"ping daemons completing", "use rc status"},
	{"wait_job", "use rc wait"},
	{"token", "use rc token"},
}

// scontrolVerb is a command of scontrol that rc supports.
type scontrolVerb uint8

const (
	verbShowJob scontrolVerb = iota
	verbShowHostnames
	verbRequeue
	verbHelp
	verbVersion
)

func (c *Call) scontrol(ctx context.Context) error {
	options, words, err := c.readQuery(scontrolSubset())
	if err != nil {
		return err
	}
	verb, args, err := parseScontrol(words)
	if err != nil {
		return err
	}
	switch verb {
	case verbShowJob:
		return c.showJobs(ctx, args, slices.ContainsFunc(options, func(o given) bool { return o.long == "oneliner" }))
	case verbShowHostnames:
		return c.showHostnames(ctx, args)
	case verbRequeue:
		return c.requeue(ctx, args)
	case verbHelp:
		return c.printHelp(scontrolSubset())
	}
	return c.printVersion()
}

// parseScontrol returns the command in the words after the options, and its arguments.
func parseScontrol(words []string) (verb scontrolVerb, args []string, err error) {
	if len(words) > 1 && strings.Contains(words[1], "=") && strings.EqualFold(words[0], "show") { // JobId=12
		words = slices.Concat(words[:1], strings.SplitN(words[1], "=", 2), words[2:])
	}
	// Slurm ignores the case of these words, and accepts their beginnings.
	is := func(i int, word string, least int) bool {
		return i < len(words) && len(words[i]) >= least && strings.HasPrefix(word, strings.ToLower(words[i]))
	}
	switch {
	case len(words) == 0:
		return 0, nil, errors.New("no command given; use scontrol show job ID, show hostnames, or requeue ID")
	case is(0, "show", 3) && (is(1, "jobs", 1) || is(1, "jobid", 1)):
		return verbShowJob, words[2:], nil
	case is(0, "show", 3) && is(1, "hostnames", 5):
		return verbShowHostnames, words[2:], nil
	case is(0, "requeue", 3):
		return verbRequeue, words[1:], nil
	case is(0, "help", 2):
		return verbHelp, nil, nil
	case is(0, "version", 4):
		return verbVersion, nil, nil
	}
	words = words[:min(len(words), 2)]
	if !is(0, "show", 3) {
		words = words[:1]
	}
	word, _, _ := strings.Cut(strings.ToLower(words[len(words)-1]), "=")
	advice := "scontrol supports only show job, show hostnames and requeue; see rc --help for the rest"
	if i := slices.IndexFunc(scontrolAdvice, func(a [2]string) bool { return slices.Contains(strings.Fields(a[0]), word) }); i >= 0 {
		advice = scontrolAdvice[i][1]
	}
	return 0, nil, fmt.Errorf("%q is not supported; %s", strings.Join(words, " "), advice)
}

func (c *Call) showHostnames(ctx context.Context, lists []string) error {
	list := cmp.Or(strings.Join(lists, ","), c.getenv("SLURM_JOB_NODELIST"), c.getenv("SLURM_NODELIST"))
	hosts, err := expandHosts(list)
	if err != nil {
		return err
	}
	if len(hosts) == 0 {
		return errors.New("the host list is empty; give one, or run this in an sbatch job")
	}
	own, _ := expandHosts(c.getenv("SLURM_JOB_NODELIST")) // without a valid list, all names stay
	// Scripts use the output without a check, and a name is more useful to them than nothing.
	if err := c.process().ReplaceUnresolved(ctx, hosts, own); err != nil {
		c.logError("warning: some of these names may not resolve, and their addresses are unknown: ", err)
	}
	_, err = fmt.Fprintln(c.Stdout, strings.Join(hosts, "\n"))
	return err
}

// requeue continues after a job that cannot be requeued.
func (c *Call) requeue(ctx context.Context, words []string) (err error) {
	refs, err := parseJobRefs(words...)
	if err != nil {
		return err
	}
	if len(refs) == 0 {
		return errors.New("no job given; use scontrol requeue ID")
	}
	for _, ref := range refs {
		if failed := c.requeueRef(ctx, ref); failed != nil {
			c.logError("error: ", failed)
			err = failure.Exit(exitError)
		}
	}
	return err
}

func (c *Call) requeueRef(ctx context.Context, ref jobRef) error {
	if done, err := c.requeueOwnJob(ctx, ref); done {
		return err
	}
	cluster, err := c.connect()
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	records, err := jobSelection{refs: []jobRef{ref}}.records(ctx, cluster)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(records, func(r jobRecord) bool { return !r.state.final() }) {
		id := model.JobID(records[0].number)
		if r := records[0]; r.array != 0 && !r.picked {
			id = model.ArrayID(r.array)
		}
		return suggest.Textf("job %s has ended", ref.text).With(cluster.AgainStep(ctx, "Run it as a new job", id)).Err()
	}
	running := slices.DeleteFunc(records, func(r jobRecord) bool { return r.state != stateRunning }) // a pending job keeps its place
	return job.ForEachAtOnce(ctx, len(running), func(ctx context.Context, i int) error {
		j, err := cluster.Client.Job(ctx, model.JobID(running[i].number))
		if err != nil || client.Terminal(j) {
			return err
		}
		return requeueJob(ctx, cluster.Client, j, cluster.Config.Submitter)
	})
}

// requeueOwnJob requeues the job in which the command runs, if the ID names it. It uses the token of the job,
// because a login of the account can be that of another user. The number of the first member of an array is
// also that of the array, but here it means only the member.
func (c *Call) requeueOwnJob(ctx context.Context, ref jobRef) (done bool, err error) {
	api, err := c.process().OwnJobClient()
	if api == nil {
		return err != nil, err
	}
	defer api.Close()
	view, err := runner.OwnJobView(ctx, api)
	if failure.HasCode(err, wire.CodeUnauthorized) { // the token is left over from a job that has ended
		return false, nil
	} else if err != nil {
		return true, err
	}
	if own := recordOfView(view); !ref.namesOnly(&own) {
		return false, nil
	}
	return true, requeueJob(ctx, api, &view.Job, view.Job.Submitter)
}

func requeueJob(ctx context.Context, api *client.Client, j *wire.Job, submitter string) error {
	if job.IsBatch(j) && j.Retries == 0 {
		return suggest.Textf("job %s was submitted with --no-requeue", strings.TrimPrefix(j.ID, "j-")).
			With(suggest.RC("Requeue it anyway", "requeue", j.ID)).Err()
	}
	_, err := api.Requeue(ctx, j.ID, submitter)
	return err
}
