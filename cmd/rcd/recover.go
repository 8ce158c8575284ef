package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"rcd/controller"
	"rcd/internal/net/localsock"
	"rcd/raftnode"
)

type recoverCmd struct {
	Config string `short:"c" type:"path" placeholder:"FILE" help:"Controller configuration file, if not the default."`
	Data   string `type:"path" placeholder:"DIR" help:"Data directory of this controller, if not the default."`
	Show   bool   `help:"Show each controller's last Raft log entry without changing anything."`
	Yes    bool   `help:"Confirm that the other controllers are permanently lost."`
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format."`
}

// Help is shown by rcd recover --help.
func (recoverCmd) Help() string {
	return `Makes a surviving controller the cluster's only controller after quorum is permanently
lost. Stop rcd serve on the survivor first, and restart it afterward. Jobs keep running,
and devices, tokens and settings are preserved.

Changes stored only on the lost controllers are discarded. If a lost controller comes
back, it halts. It can rejoin with an empty data directory.

Recovery fails if the reachable controllers form a quorum, or if another reachable
controller has a longer Raft log.

Examples:
  rcd recover --show
  rcd recover`
}

// recovery is the output of rcd recover.
type recovery struct {
	Controller string              `json:"controller"` // this one
	ClusterID  string              `json:"cluster_id"`
	Members    []raftnode.Survivor `json:"controllers"`
	Recovered  bool                `json:"recovered"`
	Refused    string              `json:"refused,omitempty"` // why this controller must not be recovered
}

func (c *recoverCmd) Run(s *session) error {
	dir, key, err := c.settings()
	if err != nil {
		return err
	}
	if err := becomeOwner(dir); err != nil {
		return err
	}
	r, err := controller.OpenRecovery(s.ctx, dir, key)
	if err != nil {
		return unrecoverable(err)
	}
	defer r.Close()
	out := recovery{Controller: r.Self.NodeID, ClusterID: r.Self.ClusterID, Members: r.Members}
	refused := r.Check()
	if refused != nil {
		out.Refused = refused.Error()
	}
	if c.Output == "text" {
		if err := out.print(s.stdout); err != nil {
			return err
		}
	}
	if !c.Show && refused == nil {
		if refused = c.confirm(s, out); refused == nil {
			refused = r.Recover()
		}
		out.Recovered = refused == nil
	}
	switch {
	case c.Output == "json":
		err = json.NewEncoder(s.stdout).Encode(out)
	case out.Recovered:
		_, err = fmt.Fprintf(s.stdout, "\n%s is now the only controller of the cluster. Start it: rcd serve%s\n"+
			"Then add two others, each with a code from: rc token create --role controller --name NAME\n", out.Controller, dataFlag(c.Data))
	case c.Show && refused == nil:
		_, err = fmt.Fprintf(s.stdout, "\nNo available controller has a longer log. To continue with %s, run: rcd recover%s\n", out.Controller, dataFlag(c.Data))
	case c.Show:
		_, err = fmt.Fprintf(s.stdout, "\n%s\n", refused)
	}
	if c.Show {
		refused = nil
	}
	return errors.Join(refused, err)
}

// settings returns the data directory and the cluster key that rcd serve would use.
func (c *recoverCmd) settings() (dir, key string, err error) {
	args := []string{serveRun}
	if c.Config != "" {
		args = append(args, "--config", c.Config)
	}
	if c.Data != "" {
		args = append(args, "--data", c.Data)
	}
	all, _, err := parse(args)
	if err != nil {
		return "", "", err
	}
	return cmp.Or(all.Serve.Data, localsock.ControllerDirs()[0]), all.Serve.ClusterKey, nil
}

func (r *recovery) print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "CONTROLLER\tADDRESS\tSTATE\tLAST ENTRY\tDETAIL")
	for _, m := range r.Members {
		last, detail := "-", m.Detail
		if m.Last.Index > 0 {
			last = m.Last.String()
		}
		if !m.Last.Time.IsZero() {
			detail = "written " + m.Last.Time.UTC().Format(time.DateTime) + " UTC"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", m.ID, m.Addr, m.State, last, detail)
	}
	return t.Flush()
}

// confirm states what is lost and waits for a confirmation on the terminal, unless there is --yes.
func (c *recoverCmd) confirm(s *session, out recovery) error {
	if c.Yes || len(out.Members) == 1 { // the second: an interrupted recovery, which was confirmed
		return nil
	}
	if _, err := unix.IoctlGetWinsize(int(os.Stdin.Fd()), unix.TIOCGWINSZ); err != nil || c.Output == "json" {
		return errors.New("nothing was changed; add --yes to confirm that the other controllers are permanently lost")
	}
	var others []string
	for _, m := range out.Members[1:] {
		others = append(others, m.ID)
	}
	fmt.Fprintf(s.stdout, `
%[1]s becomes the only controller of the cluster, with the state of its last entry.
Changes that it does not have are lost. %[2]s can return only with empty data directories.

Continue only if no majority can return. If a controller without a response can still be started,
run rcd recover --show on it first, and continue with the one that has the last entry.
Type yes to continue: `, out.Controller, strings.Join(others, ", "))
	answer, err := readLine(s.ctx, os.Stdin)
	if err == nil && answer != "yes" {
		err = errors.New("not confirmed; nothing was changed")
	}
	return err
}

// readLine returns the next line of the terminal, or the error of ctx.
func readLine(ctx context.Context, terminal io.Reader) (string, error) {
	lines := make(chan string, 1)
	go func() { // continues until the process ends, if ctx ends first
		line, _ := bufio.NewReader(terminal).ReadString('\n')
		lines <- strings.TrimSpace(line)
	}()
	select {
	case line := <-lines:
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// becomeOwner makes root act as the user of the controller, who could not read new files of root.
func becomeOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return nil // opening the directory reports the error
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil
	}
	// These functions of syscall apply to all threads, unlike those of unix.
	err = errors.Join(syscall.Setgroups(nil), syscall.Setgid(int(owner.Gid)), syscall.Setuid(int(owner.Uid)))
	if err != nil {
		return fmt.Errorf("switch to the owner of %s: %w", dir, err)
	}
	return nil
}
