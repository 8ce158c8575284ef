package project

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
	"rcd/model"
)

// useBlock is the advice for commands in which YAML has found a syntax of its own.
const useBlock = `write "setup: |" and put the commands on indented lines below it`

// parseSetup adds a value of setup, or an item of its list, as further lines.
func parseSetup(o *Options, text string) error {
	if strings.ContainsFunc(text, func(r rune) bool { return unicode.IsSpace(r) && !strings.ContainsRune(" \t\n", r) }) {
		return fmt.Errorf("%+.100q contains an unsupported whitespace character; replace it with a regular space", text)
	}
	o.Setup = strings.TrimPrefix(o.Setup+"\n"+text, "\n")
	return cmp.Or(refuseSwitch(text), model.CheckSetup(o.Setup))
}

// checkCommands refuses a value of setup that YAML has changed. It would join "pip install a" and
// "pip install b" to a command that also installs the packages pip and install.
func (f *file) checkCommands(item yamlconf.Value) error {
	switch {
	case item.IsMapping():
		return errors.New("a colon makes this a mapping; " + useBlock)
	case f.doc.IsFolded(item):
		return errors.New("YAML joins these lines into one command; " + useBlock)
	}
	return nil
}

// adviseBlock completes a syntax error in the line of setup.
func adviseBlock(err error, data []byte) error {
	at, ok := errors.AsType[*yamlconf.Error](err)
	lines := strings.Split(textfile.Decode(data), "\n")
	if ok && at.Line > 0 && at.Line <= len(lines) && regexp.MustCompile(`^[^#]*\bsetup: `).MatchString(lines[at.Line-1]) {
		at.What += "; for commands with quotes, colons or brackets, " + useBlock
	}
	return err
}

// followVersionFile updates the setup to request the Python version that the project currently
// pins. It applies only to a mirrored job without an image whose setup comes from .rc.yaml.
func (m *merger) followVersionFile() (err error) {
	setupFromFile := m.ofFile(keySetup) != nil && m.Setup != ""
	if setupFromFile && m.Mirror && m.Image == "" {
		m.Setup, err = python.WithPinnedVersion(m.Setup, filepath.Dir(m.path))
	}
	return err
}
