package job

import (
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
)

const (
	// maxNamed limits the packages in one notice.
	maxNamed = 20
	// stepColumns is what remains of 80 columns after the indentation of a step.
	stepColumns = 76
)

// PackageNote is a message about local packages. Like a Tip, it is printed only once for each
// Topic. However, if its Event is a Warning, it is also included in every JSON result.
type PackageNote struct {
	Event
	Topic []string
}

// Message returns the event with its steps.
func (e PackageNote) Message() suggest.Message { return MessageOf(e.Event) }

// reportPackages emits what the user should know about the local packages before a submission.
func (r *Tracker) reportPackages() {
	for _, warning := range r.packages.Warnings {
		r.emit(Warning(warning))
	}
	if r.LocalPackages {
		for _, note := range packageNotes(r.packages, localpath.Real(r.Files)) {
			r.emit(note)
		}
	}
}

// packageNotes returns the notes for a job with --local-packages. Their topics omit versions, so that
// an upgrade does not repeat them.
func packageNotes(plan python.PackagePlan, project string) (notes []PackageNote) {
	add := func(e Event, topic ...string) {
		notes = append(notes, PackageNote{Event: e, Topic: append([]string{"local packages", project}, topic...)})
	}
	var names []string
	for _, p := range plan.Undeclared {
		names = append(names, p.Name)
	}
	switch {
	case names == nil:
	case plan.CompareOnly != "":
		steps := slices.Concat(inSteps(someOf(names)), inSteps("rc does not install them, because "+plan.CompareOnly+"."))
		if plan.AddLine != "" {
			steps = append(steps, suggest.AdviceList("To install them, add this line to the setup:", plan.AddLine)...)
		}
		if plan.OtherIndex {
			steps = append(steps, python.PrivateIndexAdvice...)
		}
		add(Warning{Text: "the job may lack these local packages:", Steps: steps}, append(names, plan.CompareOnly)...)
	default:
		add(CopyNote{Text: "the job also gets local packages that its setup does not list", Steps: inSteps("Packages: " + someOf(names))}, names...)
	}
	if plan.CondaOnly != nil {
		steps := append(inSteps(someOf(plan.CondaOnly)), suggest.Advice(python.CondaAdvice))
		add(Warning{Text: "the job does not get these packages, which conda installed:", Steps: steps}, append([]string{"conda"}, plan.CondaOnly...)...)
	}
	var left []string
	var steps []suggest.Step
	for _, p := range plan.LeftOut {
		if !p.Declared && len(left) < maxNamed {
			left, steps = append(left, p.Name+" "+p.Reason), append(steps, inSteps(p.Name+" "+p.Reason)...)
		}
	}
	if left != nil {
		add(Warning{Text: "the job does not get some of your local packages", Steps: steps}, left...)
	}
	return notes
}

// inSteps wraps a text into indented lines that continue a message.
func inSteps(text string) []suggest.Step { return suggest.AdviceList(human.Wrap(text, stepColumns)...) }

// someOf lists up to maxNamed names.
func someOf(names []string) string {
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// explainPackages returns the plan for --explain.
func explainPackages(plan python.PackagePlan) *describe.LocalPackages {
	e := &describe.LocalPackages{Environment: plan.Environment, CompareOnly: plan.CompareOnly}
	own := plan.List.OwnLines()
	for _, p := range plan.List {
		switch p.Role {
		case packagelist.TopLevel:
			e.Install = append(e.Install, p.Pin())
		case packagelist.Editable:
			e.Editable = append(e.Editable, p.Path)
		case packagelist.Dependency, packagelist.Kept:
			if !slices.Contains(e.Install, p.Pin()) && !slices.Contains(e.Constraints, p.Pin()) && !slices.Contains(own, p) {
				e.Constraints = append(e.Constraints, p.Pin())
			}
		case packagelist.Conda:
			e.Constraints = append(e.Constraints, p.Pin())
		case packagelist.Own:
			e.Own = append(e.Own, p.Name)
		}
	}
	for _, p := range plan.Undeclared {
		e.Undeclared = append(e.Undeclared, p.Pin())
	}
	if plan.CompareOnly != "" {
		e.AddLine = plan.AddLine
	}
	for _, p := range plan.LeftOut {
		e.LeftOut = append(e.LeftOut, describe.LeftOutPackage{Name: p.Name, Reason: p.Reason})
	}
	return e
}
