package describe

import (
	"fmt"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/textfmt"
)

// LocalPackages is what a job with --local-packages gets from the local Python environment.
type LocalPackages struct {
	Environment string `json:"environment,omitempty"` // its directory; "" if there is none
	// CompareOnly is the reason why rc cannot install the local packages and only compares them
	// with the setup. It is "" if rc can install them.
	CompareOnly string   `json:"compare_only,omitempty"`
	Install     []string `json:"install,omitempty"`     // requirements, such as numpy==2.1.0
	Editable    []string `json:"editable,omitempty"`    // directories of the upload
	Constraints []string `json:"constraints,omitempty"` // versions that other packages must have
	// Own are the packages that the job must not take from an index.
	Own []string `json:"own,omitempty"`
	// Undeclared are the top-level packages that the setup does not list. With CompareOnly, the job may
	// lack them, and AddLine is the line for the setup that installs them.
	Undeclared []string         `json:"undeclared,omitempty"`
	AddLine    string           `json:"add_line,omitempty"`
	LeftOut    []LeftOutPackage `json:"left_out,omitempty"`
}

// LeftOutPackage is a local package that rc does not install.
type LeftOutPackage struct {
	Name   string `json:"name"`
	Reason string `json:"reason"` // completes a sentence that starts with Name
}

// Text returns the section of rc run --explain, in whole lines. It is "" for nil.
func (p *LocalPackages) Text() string {
	if p == nil {
		return ""
	}
	if p.Environment == "" && len(p.Install)+len(p.Editable) == 0 {
		return "local packages: none, because no environment is active and the project has none\n"
	}
	var b strings.Builder
	row := func(title string, items ...string) {
		text := human.Clean(strings.Join(items, ", "))
		if text == "" {
			return
		}
		const room = 66 // of 80 columns, after the title
		for _, line := range human.Wrap(text, room) {
			fmt.Fprintf(&b, "  %-10s  %s\n", title, line)
			title = ""
		}
	}
	b.WriteString("local packages:\n")
	row("from", p.Environment)
	if p.CompareOnly != "" {
		row("install", "nothing, because "+p.CompareOnly)
	}
	row("install", p.Install...)
	row("editable", p.Editable...)
	if n := len(p.Constraints); n > 0 {
		row("pin", "the versions of "+textfmt.Count(n, "other package"))
	}
	row("own copies", p.Own...)
	row("undeclared", p.Undeclared...)
	if p.AddLine != "" {
		fmt.Fprintf(&b, "  %-10s  %s\n", "setup line", human.Clean(p.AddLine)) // unwrapped, for pasting
	}
	for _, left := range p.LeftOut {
		row("left out", left.Name+" "+left.Reason)
	}
	return b.String()
}
