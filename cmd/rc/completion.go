package main

import (
	"bufio"
	"context"
	"embed"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/cmd/rc/internal/slurm"
	"rcd/internal/auth/login"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

//go:embed completion
var completionScripts embed.FS

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell to generate completions for: bash, zsh or fish."`
}

func (v *completionCmd) Run(a *app) error {
	script, err := completionScripts.ReadFile("completion/rc." + v.Shell)
	if err != nil {
		return fmt.Errorf("read completion script for %s: %w", v.Shell, err)
	}
	_, err = a.stdout.Write(script)
	return err
}

// completeVerb is the hidden command that the completion scripts call. Its arguments
// are the words of the line up to the cursor.
const completeVerb = "__complete"

// completeTimeout limits the time of one completion.
var completeTimeout = time.Second // longer in tests

// maxCandidates limits the number of candidates for the shell.
const maxCandidates = 200

// candidate is a possible completion of the word at the cursor.
type candidate struct{ word, about string }

// complete prints the candidates, one per line: the word, a tab and a description.
// It prints no errors, because they would appear in the line that is being typed.
func (a *app) complete(rc *kong.Kong, words []string) int {
	ctx, cancel := context.WithTimeout(context.Background(), completeTimeout)
	defer cancel()
	a.ctx, a.stderr = ctx, io.Discard
	current := ""
	if n := len(words); n > 0 {
		words, current = words[:n-1], words[n-1]
	}
	if _, command := splitCommand(words); command != nil {
		return failure.ExitOK // arguments of the job
	}
	if call, ok := slurm.Find(append([]string{"rc"}, words...)); ok {
		return a.completeSlurm(call, current)
	}
	line, err := kong.Trace(rc, words)
	if err != nil {
		return failure.ExitFailed
	}
	cluster := ""
	for _, step := range line.Path {
		if step.Flag != nil && step.Flag.Name == "context" {
			cluster = line.Value(step).String()
		}
	}
	a.conf = config.Load(cluster, a.env, io.Discard)
	// bash passes an open quote, and completes the text after it.
	quoted := strings.HasPrefix(current, "'")
	current = strings.TrimPrefix(current, "'")
	out := bufio.NewWriter(a.stdout)
	n := 0
	for _, c := range a.candidates(line, words, current) {
		given := slices.Contains(words, c.word) && !strings.HasPrefix(c.word, "-")
		if strings.HasPrefix(c.word, current) && (safeWord(c.word) || quoted && !strings.Contains(c.word, "'")) && !given && n < maxCandidates {
			fmt.Fprintf(out, "%s\t%s\n", c.word, human.Clean(c.about))
			n++
		}
	}
	if out.Flush() != nil {
		return failure.ExitFailed
	}
	return failure.ExitOK
}

// safeWord reports whether a word needs no quotes in a shell. Names in the cluster
// come from other users and could contain shell commands.
func safeWord(word string) bool { return word != "" && word == textfmt.ShellWord(word) }

// candidates returns the possible completions after words, without filtering them by
// the current word. They are derived from the definition of the flags.
func (a *app) candidates(line *kong.Context, words []string, current string) []candidate {
	node := line.Selected()
	if node == nil {
		node = line.Model.Node
	}
	arguments := 0 // that are complete
	for _, step := range line.Path {
		if step.Positional != nil {
			arguments++
		}
	}
	var next *kong.Value // the argument at the cursor
	if n := len(node.Positional); n > 0 {
		if next = node.Positional[min(arguments, n-1)]; arguments >= n && !next.IsCumulative() {
			next = nil
		}
	}
	if arguments > 0 && node.Positional[arguments-1].PassthroughMode != kong.PassThroughModeNone {
		return nil // arguments of the job
	}
	name, _, attached := strings.Cut(current, "=")
	before := append([]string{""}, words...)[len(words)]
	switch flag, assigned := findFlag(node, before), findFlag(node, name); {
	case flag != nil && takesNext(flag, before) && !(flag.Target.Type() == bareType && strings.HasPrefix(current, "-")):
		return a.values(node, flag.Value, current)
	case line.Error != nil:
		return nil // no such command
	case attached && assigned != nil && strings.HasPrefix(name, "--"):
		list := a.values(node, assigned.Value, current[len(name)+1:])
		for i := range list {
			list[i].word = name + "=" + list[i].word
		}
		return list
	case strings.HasPrefix(current, "-"):
		return flagsOf(node)
	case len(node.Children) > 0:
		return verbsOf(node)
	case next == nil:
		return nil
	}
	return a.values(node, next, current)
}

// findFlag returns the flag that a word contains, of a command or of rc itself.
func findFlag(node *kong.Node, word string) *kong.Flag {
	name, _, _ := strings.Cut(word, "=")
	for _, flag := range slices.Concat(node.AllFlags(false)...) {
		short := flag.Short != 0 && !strings.HasPrefix(word, "--") && strings.HasPrefix(word, "-"+string(flag.Short))
		if name == "--"+flag.Name || short {
			return flag
		}
	}
	return nil
}

// takesNext reports whether the value of a flag is the word after it.
func takesNext(flag *kong.Flag, word string) bool {
	if flag.IsBool() || strings.Contains(word, "=") {
		return false
	}
	return strings.HasPrefix(word, "--") || len([]rune(word)) == len("-x")
}

func flagsOf(node *kong.Node) (list []candidate) {
	for _, flag := range slices.Concat(node.AllFlags(true)...) {
		list = append(list, candidate{"--" + flag.Name, flag.Help})
	}
	return list
}

func verbsOf(node *kong.Node) (list []candidate) {
	for _, child := range node.Children {
		if !child.Hidden {
			list = append(list, candidate{child.Name, child.Help})
		}
	}
	return list
}

var bareType = reflect.TypeFor[bareFormat]()

func words(all ...string) (list []candidate) {
	for _, word := range all {
		list = append(list, candidate{word: word})
	}
	return list
}

// values returns the possible values of a flag or an argument. Flags and arguments
// with the same name have the same values in all commands. After an error of the
// cluster, the list is empty or incomplete. current is the start of the value.
func (a *app) values(node *kong.Node, v *kong.Value, current string) (list []candidate) {
	switch {
	case v.Name == "directory": // the shell completes it
		return nil
	case v.Target.Type() == bareType:
		return words(formats...)
	case v.Enum != "":
		return words(strings.Split(v.Enum, ",")...)
	case v.Name == "state":
		return words("queued", "assigned", "running", "succeeded", "failed", "killed", "lost")
	case v.Name == "guests":
		return words(string(wire.GuestsPreemptible), string(wire.GuestsNone))
	case v.Name == "profile":
		dir, _ := os.Getwd() // a directory that was deleted has no profiles
		return words(append(project.Profiles(dir), project.NoProfile)...)
	case v.Name == "without":
		return words(project.Keys()...)
	case v.Name == "topic":
		return append(verbsOf(node.Parent), candidate{topicAgents, "Guide for AI agents."})
	case v.Name == "context", v.Name == "name" && node.Parent.Name == "context":
		file, _ := login.Read(a.env)
		for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
			list = append(list, candidate{name, file.Contexts[name].Addresses()})
		}
		return list
	}
	c, err := a.client()
	if err != nil {
		return nil
	}
	if current != "" && acceptsLast(node.Path()) && v == node.Positional[0] {
		list = []candidate{{lastWord, "your newest job or array"}} // not among the IDs, whose common prefix the shell inserts
	}
	switch v.Name {
	case "job", "jobs":
		return slices.Concat(list, a.arrayCandidates(c, node.Name), a.jobCandidates(c, node.Name), a.serviceCandidates(c, node))
	case "service":
		return a.serviceCandidates(c, node)
	case "after", "after-any": // also those that have ended
		return append(a.arrayCandidates(c, "logs"), a.jobCandidates(c, "logs")...)
	case "array":
		return a.arrayCandidates(c, node.Name)
	case "hold", "in":
		return a.jobCandidates(c, "hold")
	case "device":
		// Twice as many, because those that need quotes or are in the line are left out.
		devices, _, _ := c.SelectDevices(a.ctx, wire.DeviceQuery{Prefix: current, Limit: 2 * maxCandidates}, client.Since{})
		for _, d := range devices {
			list = append(list, candidate{d.Device.ID, human.WithNote(wire.AvailabilityOf(&d).Text(), d.Holder)})
		}
		if node.Name == "describe" || node.Name == "why" {
			list = slices.Concat(list, a.arrayCandidates(c, node.Name), a.jobCandidates(c, node.Name), a.serviceCandidates(c, node))
		}
	case "select":
		devices, _ := c.Devices(a.ctx)
		return selectorCandidates(devices, current)
	case "submitter":
		if list, err := c.Rows(a.ctx, wire.RowQuery{BySubmitter: true}); err == nil {
			var names []string
			for _, row := range list.Rows {
				names = append(names, row.Submitter)
			}
			slices.Sort(names)
			return words(names...)
		}
	case "host":
		hosts, _ := c.Hosts(a.ctx)
		for _, h := range hosts {
			list = append(list, candidate{h.Name, string(h.State)})
		}
	case "hosts":
		if node.Parent.Name == "group" {
			return a.hostListCandidates(c, current)
		}
	case "group":
		groups, _ := c.Groups(a.ctx)
		for _, g := range groups {
			list = append(list, candidate{g.Name, strings.Join(g.Members, ", ")})
		}
	case "node":
		peers, _ := c.RaftPeers(a.ctx, "")
		for _, p := range peers {
			list = append(list, candidate{p.ID, human.FirstOf(p.HTTP, p.Address)})
		}
	case "name":
		if node.Name != "settings" {
			return words(job.RecentNames(a.ctx, c)...)
		}
		if all, err := c.Settings(a.ctx); err == nil {
			return words(slices.Sorted(maps.Keys(all.Settings))...)
		}
	}
	return list
}

// hostListCandidates completes the last name of a list of hosts.
func (a *app) hostListCandidates(c *client.Client, current string) (list []candidate) {
	before := current[:strings.LastIndex(current, ",")+1]
	hosts, _ := c.Hosts(a.ctx)
	for _, h := range hosts {
		if !slices.Contains(strings.Split(before, ","), h.Name) {
			list = append(list, candidate{before + h.Name, string(h.State)})
		}
	}
	return list
}

// serviceCandidates lists the services, if a command accepts their names.
func (a *app) serviceCandidates(c *client.Client, node *kong.Node) (list []candidate) {
	if node.Parent.Name != "service" && !slices.Contains([]string{"logs", "why", "describe", "forward"}, node.Name) {
		return nil
	}
	services, _ := c.Services(a.ctx)
	for _, s := range services {
		list = append(list, candidate{s.Name, s.Owner + "'s service: " + s.State})
	}
	return list
}

// selectorCandidates completes the last term of a selector: a label, or after =, >=, <= or != its value.
func selectorCandidates(devices []wire.DeviceView, current string) (list []candidate) {
	start := strings.LastIndex(current, ",") + 1
	name, _, withValue := strings.Cut(current[start:], "=")
	seen := map[string]bool{}
	for _, d := range devices {
		for _, l := range d.Device.Labels {
			word := current[:start] + l.Key
			if withValue {
				word = current[:start] + name + "=" + l.Value
			}
			if !seen[word] && (!withValue || l.Key == strings.TrimRight(name, "<>!")) {
				seen[word] = true
				list = append(list, candidate{word, "on " + d.Device.ID + ": " + l.Value})
			}
		}
	}
	slices.SortFunc(list, func(a, b candidate) int { return strings.Compare(a.word, b.word) })
	return list
}

// jobCandidates lists the jobs for a command, newest first. Most commands get only
// jobs that have not ended, and "hold" the submitter's own holds.
func (a *app) jobCandidates(c *client.Client, verb string) (list []candidate) {
	options, states := client.JobsOptions{Limit: maxCandidates}, []string{"running", "assigned", "queued"}
	switch verb {
	case "logs", "attach", "again", "files", "fetch", "diff":
		states = []string{""}
	case "requeue":
		states = []string{"running", "assigned"}
	case "change":
		states = []string{"queued"}
	case "hold":
		options.Submitter = a.conf.Submitter
	}
	for _, options.State = range states {
		jobs := job.Recent(a.ctx, c, options)
		for _, job := range jobs {
			what := human.CommandLine(job.Command)
			if job.Kind == describe.KindHold {
				what = job.Reason
			}
			if verb != "hold" || job.Kind == describe.KindHold {
				list = append(list, candidate{job.ID, fmt.Sprintf("%s %s: %s", job.StateWord(), describe.Requested(&job), what)})
			}
		}
	}
	return list
}
