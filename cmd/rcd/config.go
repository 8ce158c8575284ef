package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/controller"
	"rcd/internal/pki"
	"rcd/internal/yamlconf"
)

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Check the configuration files of controllers and agents."`
}

type configCheckCmd struct {
	Files  []string `arg:"" optional:"" name:"file" type:"path" help:"Configuration files. Default: those in /etc/rc."`
	Output string   `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"With json, print one object per file."`
}

// Help is shown by rcd config check --help.
func (configCheckCmd) Help() string {
	return `Checks whether rcd serve or rcd agent would accept each file on this host, and prints
the values that they would use, without secrets. Starts and changes nothing. Like rcd serve,
it uses the variables of this shell, which can differ from those of the service.

The exit code is 1 if a file has an error, and 2 if there is no such file.

Examples:
  rcd config check && systemctl reload rcd-serve
  rcd config check controller.yaml -o json`
}

// agentFile is the configuration file of an agent, unless --config names another one.
const agentFile = "/etc/rc/agent.yaml"

// checkedFile is the result of a check, as in the JSON output.
type checkedFile struct {
	File    string         `json:"file"`
	Kind    string         `json:"kind"` // controller | agent
	Valid   bool           `json:"valid"`
	Line    int            `json:"line"`  // of the error; 0 if it is in no line
	Error   string         `json:"error"` // "" if the file is valid
	Notices []string       `json:"notices"`
	Values  []checkedValue `json:"values"`
}

type checkedValue struct {
	Key   string `json:"key"`
	Value string `json:"value"` // (set) for a secret
	From  string `json:"from"`  // line, variable, or default; "" for an agent
}

func (c *configCheckCmd) Run(s *session) error {
	files, found := c.Files, slices.DeleteFunc([]string{controllerFile, agentFile}, func(path string) bool {
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
	if len(files) == 0 {
		files = found
	}
	if len(files) == 0 {
		fmt.Fprintf(s.stderr, "rcd: neither %s nor %s exists; name the file to check\n", controllerFile, agentFile)
		return exitCode(2)
	}
	code := exitCode(0)
	for _, path := range files {
		data, err := os.ReadFile(path)
		if err != nil {
			fmt.Fprintln(s.stderr, "rcd:", err)
			code = 2
			continue
		}
		result := checkFile(path, data)
		if !result.Valid {
			code = max(code, 1)
		}
		if err := result.print(s, c.Output); err != nil {
			return err
		}
	}
	if code != 0 {
		return code
	}
	return nil
}

// checkFile checks one file as rcd serve or rcd agent would.
func checkFile(path string, data []byte) checkedFile {
	f := checkedFile{File: path, Notices: []string{}, Values: []checkedValue{}}
	keys, err := yamlconf.Keys(path, data)
	f.Kind = kindOf(path, keys)
	switch {
	case err != nil:
	case f.Kind == "agent":
		err = f.checkAgent()
	default:
		err = f.checkController()
	}
	// The environment of the service can contain what is missing.
	if errors.Is(err, controller.ErrNoClusterKey) || errors.Is(err, config.ErrNotJoined) || errors.Is(err, agent.ErrNoCredentials) {
		f.Notices, err = append(f.Notices, err.Error()), nil
	}
	if f.Valid = err == nil; f.Valid {
		return f
	}
	f.Values, f.Error = []checkedValue{}, err.Error()
	if at := (*yamlconf.Error)(nil); errors.As(err, &at) {
		f.Line, f.Error = at.Line, at.What
	}
	return f
}

// kindOf returns the program to which a file belongs: the one that has more of its keys, or the one in its
// name.
func kindOf(path string, keys []string) string {
	var parser cli
	known := map[string]bool{}
	if k, err := newParser(&parser); err == nil {
		for _, s := range settingsOf(k.Model) {
			known[s.key] = true
		}
	}
	ofAgent := config.Keys()
	more := 0
	for _, key := range keys {
		if known[key] {
			more--
		}
		if slices.Contains(ofAgent, key) {
			more++
		}
	}
	if more > 0 || more == 0 && strings.Contains(filepath.Base(path), "agent") {
		return "agent"
	}
	return "controller"
}

func (f *checkedFile) checkController() error {
	c, _, err := parse([]string{serveRun, "--config", f.File})
	if err != nil {
		return err
	}
	_, err = c.Serve.config()
	f.Notices = append(append(f.Notices, c.Serve.notices...), unwritable(c.Serve.Data)...)
	for _, s := range c.Serve.settings {
		if text := s.text(); text != "" {
			f.Values = append(f.Values, checkedValue{s.key, text, s.origin.String()})
		}
	}
	return err
}

func (f *checkedFile) checkAgent() error {
	c, err := config.Load(f.File)
	if err != nil && !errors.Is(err, config.ErrNotJoined) {
		return err
	}
	f.Notices = append(append(f.Notices, c.Notices...), unwritable(c.DataDir)...)
	if err == nil && (c.Token == "" || c.CAPin == (pki.Pin{})) {
		err = agent.ErrNoCredentials
	}
	if c.Auto && len(c.Devices) == 0 {
		if _, _, err := agent.InspectGPUs(context.Background(), c, probe.All()); errors.Is(err, probe.ErrNotInstalled) {
			f.Notices = append(f.Notices, "with devices: auto, the agent does not start before a GPU driver is installed")
		}
	}
	for _, v := range config.Values(c) {
		value := v.To
		if value == "" {
			value = "(set)"
		}
		f.Values = append(f.Values, checkedValue{Key: v.Key, Value: value})
	}
	return cmp.Or(agent.CheckConfig(c), err)
}

// print writes an error and notices to stderr, and the rest to stdout.
func (f *checkedFile) print(s *session, output string) error {
	if output == "json" {
		return json.NewEncoder(s.stdout).Encode(f)
	}
	for _, notice := range f.Notices {
		fmt.Fprintf(s.stderr, "rcd: %s: notice: %s\n", f.File, notice)
	}
	if !f.Valid {
		fmt.Fprintln(s.stderr, "rcd:", &yamlconf.Error{Path: f.File, Line: f.Line, What: f.Error})
		return nil
	}
	t := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "%s: valid configuration of the %s\n", f.File, f.Kind)
	for _, v := range f.Values {
		if fmt.Fprintf(t, "  %s\t%s", v.Key, v.Value); v.From != "" {
			fmt.Fprintf(t, "\t%s", v.From)
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}
