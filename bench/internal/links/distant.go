package links

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
)

const (
	roundTrip = 60 * time.Millisecond
	// stagger is the delay between the starts of overlapping runs. It is longer than any tool needs
	// after its job has ended, so the measured parts of the runs do not overlap.
	stagger = 2500 * time.Millisecond
	sshd    = "/usr/sbin/sshd"
)

// tool is one of the programs being compared, and a column of the table. Each tool uses its own
// host, hosts[tool].
type tool int

const (
	thisBuild tool = iota
	rsync
)

func (t tool) String() string { return [...]string{"rc", "rsync"}[t] }

// DistantOptions configure RunDistant.
type DistantOptions struct {
	Programs string   // the directory of rc and rcd
	Rows     []string // names from DistantRows; nil selects all
	Runs     int      // for each row and tool
	Small    bool     // use small sizes, only to check that the rows work
}

// distant is the state of RunDistant.
type distant struct {
	DistantOptions
	progress io.Writer
	cluster  cluster
	site     *sandbox.Site
	link     *wan
	random   *rand.ChaCha8 // for file contents
}

// RunDistant measures a laptop that is 60 ms from the cluster, and writes a Markdown table and the
// goals to out. A row that fails does not stop the others. It must run in sandbox.Isolate.
func RunDistant(ctx context.Context, o DistantOptions, out, progress io.Writer) (err error) {
	if !sandbox.Isolated() {
		return errors.New("the links need network namespaces; run the command as root")
	}
	for _, program := range []string{"rsync", "ssh", sshd, "git", "diff"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; install rsync, openssh-server, git and diffutils", err)
		}
	}
	d := &distant{DistantOptions: o, progress: progress, random: rand.NewChaCha8([32]byte{})}
	defer func() { err = errors.Join(err, d.close()) }()
	if err := d.start(ctx); err != nil {
		return err
	}
	measured, err := d.checkLink(ctx)
	if err != nil {
		return err
	}

	table := [][]string{{"benchmark", "rc (s)", "rsync (s)", "rsync / rc"}}
	var goals []string
	var failures error
	for _, r := range distantRows {
		if o.Rows != nil && !slices.Contains(o.Rows, r.key) {
			continue
		}
		medians, err := d.measure(ctx, r)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", r.key, err))
			continue
		}
		table = append(table, distantCells(r.title, medians))
		if r.goal > 0 && !o.Small {
			what := "the time relative to rsync in the row " + r.key
			goals = append(goals, report.Goal(what, medians[thisBuild]/medians[rsync], r.goal))
		}
	}
	note := fmt.Sprintf("Medians of %d runs, with a measured round trip of %.1f ms. A ratio above 1 favors rc.", o.Runs, measured)
	if o.Small {
		note += " The sizes are those of -small, not those in the table."
	}
	_, err = fmt.Fprintf(out, "\n%s\n%s\n%s\n", report.Markdown(table), note, strings.Join(goals, "\n"))
	return errors.Join(failures, err)
}

func distantCells(title string, medians []float64) []string {
	cells := []string{title, fmt.Sprintf("%.2f", medians[thisBuild]), "", ""}
	if len(medians) > int(rsync) {
		cells[2], cells[3] = fmt.Sprintf("%.2f", medians[rsync]), fmt.Sprintf("%.2f", medians[rsync]/medians[thisBuild])
	}
	return cells
}

// start starts the network, the cluster and sshd.
func (d *distant) start(ctx context.Context) error {
	site, err := sandbox.NewSite("distant")
	if err != nil {
		return err
	}
	d.cluster = newCluster(site, d.Programs, 3)
	c := &d.cluster
	c.agents, c.gpus = []string{hosts[thisBuild]}, d.Runs
	if d.link, err = startWAN(ctx, c, slices.Concat(c.voters, hosts)); err != nil {
		return err
	}
	if err := c.startServers(ctx); err != nil {
		return fmt.Errorf("start rc: %w\n%s", err, c.site.Log())
	}
	// Most clients contact a follower first. Make this one do so, regardless of which controller won
	// the election.
	followers, err := c.followers(ctx)
	if err != nil {
		return err
	}
	leader := c.voters[slices.IndexFunc(c.voters, func(id string) bool { return !slices.Contains(followers, id) })]
	c.site.Env = append(c.site.Env, "RC="+filepath.Join(c.programs, "rc"),
		"RC_CONTROLLER="+c.address(followers[0])+","+c.address(followers[1])+","+c.address(leader))
	return d.startSSH(ctx)
}

// startSSH starts sshd on the host that rsync uses. Afterward, scripts in d.site can log in to that
// host with $RSYNC_RSH $REMOTE.
func (d *distant) startSSH(ctx context.Context) (err error) {
	if d.site, err = sandbox.NewSite("distant"); err != nil {
		return err
	}
	if _, err := d.site.Run(ctx, "sh", "-ec", "ssh-keygen -q -t ed25519 -N '' -f key; mkdir -p /run/sshd"); err != nil {
		return err
	}
	key, address := d.site.Path("key"), ipOf(hosts[rsync])
	_, err = d.site.Start(d.site.Env, on(hosts[rsync], sshd, "-D", "-e", "-f", os.DevNull, "-h", key, "-o", "ListenAddress "+address,
		"-o", "AuthorizedKeysFile "+key+".pub", "-o", "StrictModes no", "-o", "PidFile none")...)
	if err != nil {
		return err
	}
	// With hardware support, AES needs less CPU time than the default cipher.
	d.site.Env = append(d.site.Env, "REMOTE="+address, fmt.Sprintf(
		"RSYNC_RSH=ssh -F none -c aes128-gcm@openssh.com -i %s -o BatchMode=yes -o UserKnownHostsFile=%s -o StrictHostKeyChecking=no",
		key, d.site.Path("known")))
	return sandbox.Until(ctx, "sshd", func(ctx context.Context) error {
		_, err := d.site.Run(ctx, on(client, "sh", "-c", "$RSYNC_RSH $REMOTE true")...)
		return err
	})
}

func (d *distant) close() (err error) {
	for _, site := range []*sandbox.Site{d.site, d.cluster.site} {
		if site != nil {
			err = errors.Join(err, site.Close())
		}
	}
	if d.link != nil {
		err = errors.Join(err, d.link.close())
	}
	return err
}

// checkLink returns the median round trip in milliseconds. It fails if packets bypass the delay.
func (d *distant) checkLink(ctx context.Context) (float64, error) {
	if err := d.link.set(ctx, conditions{roundTrip: roundTrip}); err != nil {
		return 0, err
	}
	var all []float64
	for range 9 {
		took, err := d.link.ping(ctx)
		if err != nil {
			return 0, err
		}
		if took < roundTrip {
			return 0, fmt.Errorf("a round trip took %v, want at least %v", took, roundTrip)
		}
		all = append(all, report.MS(took))
	}
	return report.Median(all), nil
}

// measure returns the median seconds of each tool that takes part in a row.
func (d *distant) measure(ctx context.Context, r distantRow) (medians []float64, err error) {
	begun := time.Now()
	data := d.site.Path("data")
	defer func() { err = errors.Join(err, os.RemoveAll(data)) }()
	if d.Small {
		r.files, r.fileBytes = min(r.files, 20), min(r.fileBytes, 400_000)
	}
	if err := errors.Join(d.writeFiles(data, r.files, r.fileBytes), d.link.set(ctx, conditions{})); err != nil {
		return nil, err
	}
	sites := []*sandbox.Site{d.cluster.site, d.site}
	var samplers []sampler
	for i, prepare := range []preparation{r.rc, r.rsync} {
		if prepare == nil {
			continue
		}
		l := &laptop{distant: d, site: sites[i], host: hosts[i], dir: sites[i].Path(r.key), data: data, bytes: int64(r.files * r.fileBytes)}
		s, err := prepare(l, ctx)
		if err != nil {
			return nil, fmt.Errorf("prepare %s: %w", tool(i), err)
		}
		samplers = append(samplers, s)
	}
	seconds, err := d.sample(ctx, r, samplers)
	if err != nil {
		return nil, err
	}
	_, _ = fmt.Fprintf(d.progress, "%s: %.2f, in %.0f s\n", r.key, seconds, time.Since(begun).Seconds())
	for _, all := range seconds {
		medians = append(medians, report.Median(all))
	}
	return medians, nil
}

// sample returns the seconds of each tool's runs. The tools take turns, and each round starts with
// another one, so that a change of the load on the machine affects all.
func (d *distant) sample(ctx context.Context, r distantRow, samplers []sampler) ([][]float64, error) {
	runs := d.Runs
	if r.pace == once {
		runs = 1
	}
	seconds, failures := make([][]float64, len(samplers)), make([]error, runs*len(samplers))
	for i := range seconds {
		seconds[i] = make([]float64, runs)
	}
	var running sync.WaitGroup
	for turn := range failures {
		run := turn / len(samplers)
		t := (turn + run) % len(samplers)
		syscall.Sync()
		failures[turn] = d.link.set(ctx, conditions{roundTrip: roundTrip, loss: r.loss, mbit: r.mbit})
		if failures[turn] != nil {
			break
		}
		running.Go(func() {
			took, err := samplers[t](ctx, run)
			if err != nil {
				failures[turn] = fmt.Errorf("%s: %w", tool(t), err)
			}
			seconds[t][run] = took.Seconds()
		})
		if r.pace == overlapping {
			_ = clock.Sleep(ctx, stagger) // the next turn notices an interruption
			continue
		}
		running.Wait()
		if failures[turn] != nil {
			break
		}
	}
	running.Wait()
	return seconds, errors.Join(failures...)
}

// writeFiles creates a directory of files that cannot be compressed, and that no machine has yet.
func (d *distant) writeFiles(dir string, files, size int) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	for i := range files {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint("file", i)))
		if err != nil {
			return err
		}
		_, err = io.CopyN(f, d.random, int64(size))
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
