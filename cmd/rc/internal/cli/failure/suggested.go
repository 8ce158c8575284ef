package failure

import (
	"errors"
	"strings"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// A message from a controller has no marked steps, and can contain the text of other users. The steps
// after a rejection or an outage therefore depend on its code and on the command, never on its text.

// Steps that several errors have.
const (
	ListJobs     = "List the jobs: rc jobs"
	ListDevices  = "List the devices: rc devices"
	ShowQueue    = "Show the running and queued jobs: rc ps"
	ListContexts = "List the contexts: rc context list"
	listHosts    = "List the hosts: rc hosts"
	listPeers    = "Show the state of the controllers: rc raft peers"
	showStatus   = "Show the state of the cluster: rc status"
	showLogin    = "Show how to log in: rc login --help"
	showSelf     = "Show your submitter name and role: rc whoami"
	showVersion  = "Show which versions need an upgrade: rc version"
)

// stepsByCode maps the code of a rejection or an outage to the steps to suggest. Most of the string
// literals are rejection codes from package fsm.
var stepsByCode = map[string][]string{
	"unknown_device":           {ListDevices},
	"device_not_found":         {ListDevices},
	"runtime_above_ceiling":    {ListDevices},
	"bad_selector":             {ListDevices},
	CodeNoMatch:                {ListDevices},
	wire.CodeNoDevice:          {ShowQueue, ListDevices},
	"device_busy":              {ShowQueue},
	"queue_full":               {ShowQueue},
	"hold_ended":               {ShowQueue},
	"hold_waiting":             {ShowQueue},
	"hold_full":                {ShowQueue},
	"not_changeable":           {"Show how to give a running job more time: rc extend --help"},
	"host_silent":              {listHosts},
	"unknown_setting":          {"List the settings: rc settings"},
	"above_max":                {"Show the GPU limits: rc quota"},
	"host_of_group":            {"List the groups and their hosts: rc group"},
	"feature_not_supported":    {showVersion},
	wire.CodeBundleUnsupported: {showVersion},
	wire.CodeUnauthorized:      {showLogin}, // rc whoami would fail, too
	wire.CodeForbidden:         {showSelf},
	CodeNotOwner:               {showSelf, "List your jobs: rc jobs --mine"},
	wire.CodeOverloaded:        {"Show the cause: rc status"},
	wire.CodeDiskFull:          {showStatus},
	wire.CodeNotReady:          {showStatus},
	wire.CodeNotInCluster:      {showStatus},
	wire.CodeNoLeader:          {listPeers},
	wire.CodeHalted:            {listPeers},
	wire.CodeOutcomeUnknown:    {"Check your jobs before you retry: rc jobs --mine"},
}

// listsByVerb maps the first word of a command to the steps to suggest after not_found. All kinds
// of objects share that code, so only the command shows which kind to list.
var listsByVerb = map[string][]string{
	"service":  {"List the services: rc service list"},
	"forward":  {ShowQueue, "List the services: rc service list"},
	"volume":   {"List the volumes: rc volume list", listHosts},
	"token":    {"List the tokens: rc token list"},
	"group":    {"List the groups: rc group"},
	"issuer":   {"List the issuers: rc issuer"},
	"quota":    {"List the quotas: rc quota"},
	"settings": {"List the settings: rc settings"},
	"context":  {ListContexts},
	"logout":   {ListContexts},
	"raft":     {listPeers},
	"drain":    {listHosts},
	"undrain":  {listHosts},
	"retire":   {ListDevices, listHosts},
	"clear":    {ListDevices},
	"describe": {ListJobs, ListDevices},
	"why":      {ListJobs, ListDevices},
	"cp":       nil, // usually a file is missing
}

// suggested returns the marked steps that follow from the type and the code of an error.
func suggested(err error, code string) string {
	if own, ok := errors.AsType[*errorWithSteps](err); ok {
		return own.steps
	}
	if outage, ok := errors.AsType[*client.OutageError](err); ok {
		switch {
		case outage.Replaying():
			return textfmt.Steps("Show the progress: rc status")
		case stepsByCode[code] == nil: // no controller responds, so no rc command would help
			return textfmt.Steps(outage.Hint())
		}
	}
	return textfmt.Steps(stepsByCode[code]...)
}

// NextSteps returns the steps that are marked in r's texts or, if there are none, general steps for
// its kind of error. verb is the command that produced r, such as "service stop".
func (r Result) NextSteps(verb string) []Step {
	steps := StepsOf(r.Message, r.Hint, r.Next)
	if len(steps) > 0 {
		return steps
	}
	if r.suggested != "" || r.Code != wire.CodeNotFound {
		return StepsOf(r.suggested)
	}
	first, _, _ := strings.Cut(verb, " ")
	lists, ok := listsByVerb[first]
	if !ok {
		lists = []string{ListJobs}
	}
	return StepsOf(textfmt.Steps(lists...))
}

// Suggesting returns r with another general step; see NextSteps.
func (r Result) Suggesting(step string) Result {
	r.suggested += textfmt.Steps(step)
	return r
}
