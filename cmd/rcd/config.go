package main

import (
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
	"rcd/cmd/rcd/internal/firstformat"
	"rcd/controller"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Validate controller and agent configuration files."`
}

type configCheckCmd struct {
	Files  []string `arg:"" optional:"" name:"file" type:"path" help:"Files to check. Default: the configuration files in /etc/rc."`
	Output string   `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format; json prints one object per file."`
	Strict bool     `help:"Fail on anything that would prevent the daemon from starting in this shell."`
}

// Help is shown by rcd config check --help.
func (configCheckCmd) Help() string {
	return `Checks whether rcd serve or rcd agent would accept each file on this host, and prints
the effective settings without secrets. Nothing is started or changed. The check uses
your shell's environment variables, which can differ from the systemd service's.

Some problems may be temporary or affect only your shell: missing credentials, a missing
GPU driver, insufficient permissions, or a port used by another controller. The check
reports these problems, but treats them as errors only with --strict.

The exit code is 1 if a file contains an error, and 2 if a file does not exist.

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
	// StartsIf contains what the check cannot decide. A notice has the cause of each.
	StartsIf []string `json:"starts_if"`

	obstacles []error // the causes of StartsIf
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
		fmt.Fprintf(s.stderr, "rcd: neither %s nor %s exists; specify the file to check\n", controllerFile, agentFile)
		return exitCode(2)
	}
	code := exitCode(0)
	for _, path := range files {
		data, err := textfile.ReadFile(path, yamlconf.MaxSize)
		if err != nil && !errors.As(err, new(textfile.SizeError)) { // checkFile reports the size
			fmt.Fprintln(s.stderr, "rcd:", err)
			code = 2
			continue
		}
		result := checkFile(path, data, c.Strict)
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
func checkFile(path string, data []byte, strict bool) checkedFile {
	f := checkedFile{File: path, Notices: []string{}, Values: []checkedValue{}, StartsIf: []string{}}
	keys, err := yamlconf.Keys(path, data)
	f.Kind = kindOf(path, keys)
	switch {
	case err != nil:
	case f.Kind == "agent":
		err = f.checkAgent()
	default:
		err = f.checkController()
	}
	if err == nil && strict && len(f.obstacles) > 0 {
		err, f.obstacles = f.obstacles[0], f.obstacles[1:]
	}
	for _, cause := range f.obstacles {
		f.Notices = append(f.Notices, cause.Error())
	}
	if f.Valid = err == nil; f.Valid {
		return f
	}
	f.Values, f.Error = []checkedValue{}, err.Error()
	if at := (*yamlconf.Error)(nil); errors.As(err, &at) {
		f.Line, f.Error = at.Line, at.What
	}
	if read, ok := errors.AsType[*fs.PathError](err); ok && read.Path == path { // File has the path
		f.Error = read.Err.Error()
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
	serve, err := c.Serve.config()
	if old := firstformat.Check(c.Serve.Data); old != nil {
		return old
	}
	f.Notices = append(f.Notices, c.Serve.notices...)
	if errors.Is(err, controller.ErrNoClusterKey) {
		f.undecided(err, "rcd join has run, or the service has RCD_CLUSTER_KEY")
		err = nil
	}
	if err == nil {
		err = f.checkControllerHost(&c.Serve, serve)
	}
	for _, s := range c.Serve.settings {
		if text := s.text(); text != "" {
			f.Values = append(f.Values, checkedValue{s.key, text, s.origin.String()})
		}
	}
	return err
}

func (f *checkedFile) checkAgent() error {
	if err := firstformat.Check(config.DataDirIn(f.File)); err != nil {
		return err
	}
	c, err := config.Load(f.File)
	if err != nil && !errors.Is(err, config.ErrNotJoined) {
		return err
	}
	f.Notices = append(f.Notices, c.Notices...)
	switch {
	case err != nil:
		f.undecided(config.ErrNotJoined, "rcd join has run")
	case c.Token == "" || c.CAPin == (pki.Pin{}):
		f.undecided(agent.ErrNoCredentials, "rcd join has run, or the service has RC_TOKEN and RC_CA_PIN")
	}
	for _, v := range config.Values(c) {
		value := v.To
		if value == "" {
			value = "(set)"
		}
		f.Values = append(f.Values, checkedValue{Key: v.Key, Value: value})
	}
	return f.checkAgentHost(c)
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
	for _, condition := range f.StartsIf {
		fmt.Fprintf(s.stderr, "rcd: %s: the %s starts only if %s\n", f.File, f.Kind, condition)
	}
	t := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "%s: valid %s configuration\n", f.File, f.Kind)
	for _, v := range f.Values {
		if fmt.Fprintf(t, "  %s\t%s", v.Key, v.Value); v.From != "" {
			fmt.Fprintf(t, "\t%s", v.From)
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}
