package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// slurmUser runs the commands of Slurm through their links. The login name is ann, whatever the token is.
type slurmUser struct {
	c          *Cluster
	t          *testing.T
	dir, token string
}

// try runs a command line of the shell.
func (u slurmUser) try(line string) (output string, code int) {
	u.t.Helper()
	cmd := exec.CommandContext(u.t.Context(), "/bin/sh", "-c", line)
	cmd.Dir, cmd.Env = u.dir, append(u.c.Env(u.token), "PATH="+filepath.Join(u.c.Dir, "links")+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		u.t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

// want requires the words that a successful command prints.
func (u slurmUser) want(line, want string) {
	u.t.Helper()
	if got, code := u.try(line); got != want || code != 0 {
		u.t.Fatalf("%s: exit code %d, %q; want %q", line, code, got, want)
	}
}

// fails requires an error with a text.
func (u slurmUser) fails(line, want string) {
	u.t.Helper()
	if got, code := u.try(line); !strings.Contains(got, want) || code != 1 {
		u.t.Fatalf("%s: exit code %d, %q; want 1, %q", line, code, got, want)
	}
}

// await waits until a command prints some words.
func (u slurmUser) await(line, want string) {
	u.t.Helper()
	u.c.Eventually(line, func() error {
		if got, _ := u.try(line); got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}

// submit returns the number of a new job.
func (u slurmUser) submit(options string) string {
	u.t.Helper()
	id, code := u.try("sbatch --parsable " + options)
	if code != 0 {
		u.t.Fatalf("sbatch %s: %s", options, id)
	}
	return id
}

func TestSlurmQueriesShowAndChangeJobs(t *testing.T) {
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Slots: 2})
	c.AddHost("a.onion", 2) // resolvers reject these names without a request
	c.AddHost("b.onion", 3)
	c.MustRC("slurm", "install", filepath.Join(c.Dir, "links"))
	token := func(name string) string {
		return strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", name, "--secret"))
	}
	mine, theirs := token("a.smith"), token("bob")
	users := func(t *testing.T) (me, bob slurmUser) {
		return slurmUser{c, t, c.SharedDir(), mine}, slurmUser{c, t, c.SharedDir(), theirs}
	}
	const (
		sleeps  = ` --wrap 'touch "started$SLURM_ARRAY_TASK_ID"; exec sleep 300'`
		account = "sacct -n -P -o JobID,State,ExitCode -j "
	)

	t.Run("owners", func(t *testing.T) {
		me, bob := users(t)
		first := bob.submit("-J other -w box" + sleeps)
		second := me.submit("-J mine -d afterok:" + first + " --wrap true")
		me.want("squeue -h -u $USER -p any -o '%i %t %j %u %R'", second+" PD mine a.smith (Dependency)")
		bob.await("ls started", "started")
		me.want("squeue -h -u bob -o '%i %T %N'", first+" RUNNING box")
		me.want("scontrol show job "+first+" | grep -e Dir -e Std -e BatchHost", "BatchHost=box WorkDir=(null)")
		bob.want("scontrol show job "+first+" | grep -c StdOut=/.*/slurm-"+first+".out", "1")
		me.fails("scancel "+first+" "+second, "Kill job error on job id "+first+": Access/permission denied")
		me.want("sacct -o JobID,State,NodeList --parsable2 -j "+second+" -j "+first+" -j 999",
			"JobID|State|NodeList "+first+"|RUNNING|box "+second+"|CANCELLED|None assigned")
		me.want("scancel -u $USER && scancel -n mine && scancel "+second+" 999 && squeue -h -o %i", first)
		bob.want("scancel -u $USER -n other", "")
		me.await(account+first, first+"|CANCELLED|0:15")
		me.want("squeue -h; squeue -h -j "+first+"; squeue --noheader -o '%i %t' -t all", first+" CA "+second+" CA")
		me.want("sacct -n -P -o JobID", second)
		me.want("sacct -n -P -o JobID --clusters all --starttime $(date -d yesterday +%FT%H:00) --endtime now", second)
		me.want("sacct -n -P -o JobID --starttime 2200-01-01", "")
		me.fails("sacct --starttime 2020-01-01", "at most 7 days ago")
		me.fails("squeue -j 999", "Invalid job id specified")
		bob.fails("scontrol requeue "+first, "rc again j-"+first)
	})

	t.Run("array", func(t *testing.T) {
		me, _ := users(t)
		id := me.submit("-a 1-9:2,10%1" + sleeps)
		with := func(text string) string { return strings.ReplaceAll(text, "#", id) }
		me.await("ls started1", "started1")
		me.want("squeue -h -o '%i %t %r'", with("#_[3,5,7,9-10%1] PD JobArrayTaskLimit #_1 R None"))
		me.want(with("scancel '#_[2-5]' #_10 && squeue -h -r -t PD -o %i"), with("#_7 #_9"))
		me.want(with(account+"#_3,#_7,#_4"), with("#_3|CANCELLED|0:0 #_7|PENDING|0:0"))
		me.want(with("scancel -t PD # && squeue -h -o %i"), with("#_1"))
		me.want(with("scancel #"), "")
		me.await(with(account+"#_1"), with("#_1|CANCELLED|0:15"))
	})

	t.Run("requeue", func(t *testing.T) {
		me, _ := users(t)
		// Without the variables of the login, the script has only the token of its job.
		id := me.submit(`-a 4-5 -o out%a --wrap 'own=${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID
			[ -z "$SLURM_RESTART_COUNT" ] || exit 3
			{ squeue -h -j $SLURM_JOB_ID -o %t; sacct -nP -o State -j $own; squeue 2>/dev/null || echo refused; } >seen$SLURM_ARRAY_TASK_ID
			[ $SLURM_ARRAY_TASK_ID = 5 ] || own=$SLURM_JOB_ID
			scontrol requeue $own && exec sleep 300'`)
		c.Eventually("the end of both members", func() error {
			got, _ := me.try("sacct -n -P -o State,ExitCode -j " + id)
			for state := range strings.FieldsSeq(got) {
				if state != "PENDING|0:0" && state != "RUNNING|0:0" && state != "FAILED|3:0" {
					t.Fatalf("a requeued job was shown as %s", got)
				}
			}
			if got != "FAILED|3:0 FAILED|3:0" {
				return errors.New(got)
			}
			return nil
		})
		me.want("cat seen4 seen5", "R RUNNING refused R RUNNING refused")
		fixed := me.submit("--no-requeue" + sleeps)
		me.await("ls started", "started")
		me.fails("scontrol requeue "+fixed, "--no-requeue")
		me.want("scancel "+fixed, "")
		me.await("squeue -h", "")
	})

	t.Run("hosts", func(t *testing.T) {
		me, _ := users(t)
		id := me.submit(`-N 2 --gpus-per-node 1 -w a.onion,b.onion --wrap '[ -z "$SLURM_RESTART_COUNT" ] || exit 0
			scontrol show hostnames >tmp 2>&1; echo $SLURM_JOB_NODELIST >list; mv tmp hosts; exec sleep 300'`)
		me.await("ls hosts", "hosts")
		me.want(`sed -E 's/^127(\.[0-9]+){3}$/address/' hosts`, "address address")
		list, _ := me.try("cat list")
		me.want("squeue -h -o '%i %t %D %N'", id+" R 2 "+list)
		me.want("scontrol requeue "+id, "")
		c.Eventually("the end of the second attempt", func() error {
			switch got, _ := me.try("squeue -h -t all -o '%i %t' | grep '^" + id + " '"); strings.TrimPrefix(got, id+" ") {
			case "CD":
			case "R", "PD":
				return errors.New(got)
			default:
				t.Fatalf("a requeued job was shown as %q", got)
			}
			return nil
		})
	})
}
