package stored

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Names in an archive, beside those of the controllers.
const (
	shownFile  = "shown.json"
	agentDir   = "box"
	loginDir   = "ann" // a home directory
	backupFile = "rc.backup"
)

const (
	allJobs   = "/v1/jobs?limit=200" // the largest page that the API allows
	fewerJobs = "/v1/jobs?limit=100" // replaces allJobs in archives below feature level 8
	// wholeQueue requests the queue as a single page. A shorter page would list different jobs
	// after a restore.
	wholeQueue = "/v1/queue?limit=200"
	batchPath  = "/v1/jobs:batch"
)

func outputPath(job string) string { return "/v1/jobs/" + job + "/logs?timestamps=true" }

// shown is what the programs of a commit have shown about the data that they have written.
type shown struct {
	Written    time.Time         `json:"written"`
	AdminToken string            `json:"admin_token"`
	ClusterID  string            `json:"cluster_id"`
	Devices    string            `json:"devices"`  // in the configuration of the agent
	Jobs       jobs              `json:"jobs"`     // those that the tests need by name
	API        map[string]string `json:"api"`      // responses by path
	Output     map[string]string `json:"output"`   // of jobs that had ended, by path
	Webhooks   map[string]string `json:"webhooks"` // bodies of those that were not sent yet, by ID
	Offline    map[string]string `json:"offline"`  // output of rcd while nothing ran, by its arguments
	Login      map[string]string `json:"login"`    // output of rc with the login, by its arguments
	Batch      exchange          `json:"batch"`    // a submit with a request ID
	Backup     string            `json:"backup"`   // output of rc raft snapshot inspect

	Unfinished []unfinished `json:"unfinished,omitempty"` // from feature level 3 on
	Pipelines  []pipeline   `json:"pipelines,omitempty"`  // from feature level 4 on
	Teams      []team       `json:"teams,omitempty"`      // from feature level 5 on
	Journal    string       `json:"journal,omitempty"`    // the response to journalPath, from feature level 5 on
	Projects   []project    `json:"projects,omitempty"`   // from feature level 6 on
	Issuers    []issuer     `json:"issuers,omitempty"`    // from feature level 7 on
	Mirrors    []mirrored   `json:"mirrors,omitempty"`    // from feature level 7 on
	Volumes    *volumes     `json:"volumes,omitempty"`    // from feature level 8 on
	Checkout   *checkout    `json:"checkout,omitempty"`   // from feature level 9 on
	InParts    []string     `json:"in_parts,omitempty"`   // job IDs, from feature level 11 on
}

// These match a job's setup script in a response, and in the JSON form of a log entry's summary.
var (
	setupField     = regexp.MustCompile(`"setup":"[^"]*"`)
	setupInSummary = regexp.MustCompile(` setup=\\"[^"]*"`)
)

// makePrivate applies what an upgrade from 0.10.0 or older changes on purpose. It enables
// private_output, shows the default of keep_results_ms as 0, and removes the setup scripts that an
// administrator saw. Login keeps them, because it has the owner's view.
func (s *shown) makePrivate() {
	s.API["/v1/settings"] = strings.ReplaceAll(s.API["/v1/settings"], `"private_output":0`, `"private_output":1`)
	s.API["/v1/settings"] = strings.ReplaceAll(s.API["/v1/settings"], `"keep_results_ms":2592000000`, `"keep_results_ms":0`)
	for path, response := range s.API {
		s.API[path] = setupField.ReplaceAllString(response, `"setup":"(private)"`)
	}
	for args, output := range s.Offline {
		s.Offline[args] = setupInSummary.ReplaceAllString(output, "")
	}
}

type exchange struct {
	Request  string `json:"request"`
	Response string `json:"response"`
}

// jobs contains IDs.
type jobs struct {
	Synced         string `json:"synced"`         // has ended, and left the file "result" in its directory
	Unacknowledged string `json:"unacknowledged"` // has ended while no agent ran
	Interrupted    string `json:"interrupted"`    // was running
	Hold           string `json:"hold"`           // was running
	Inside         string `json:"inside"`         // has ended inside the hold
	Queued         string `json:"queued"`         // waits for the device of the hold
}

// notStored are the ends of the paths of JSON fields whose values depend on the present time or process.
var notStored = []string{
	// Ages, and times that follow from the uptime of the cluster.
	"elapsed_seconds", "label_age_seconds", "oldest_label_age_seconds", "sheet_age_seconds", "host_sheet_age_seconds",
	"queued_waiting_seconds", "expires_at", "earliest", "latest", "latest_end",
	// The default for new clusters. The value of this cluster is compared.
	"defaults.preempt_after_ms",
	// Heartbeats are only in the memory of the leader.
	"last_heartbeat_at", "heartbeat_age_seconds", "last_contact_at",
	// Usage until now. Only the first user and the first host have running jobs.
	"to", "capacity_seconds", "rows[0].device_seconds", "total.device_seconds",
	// Each start adds entries to the log, and signs the certificate for the same pin again.
	"next_index", "certificate",
	// A sign-in link contains the current addresses of the controllers.
	"link",
}

// compare requires each value in the JSON documents of old at the same place in those of current, which may have
// more fields. The fields in notStored and changed must exist, and may have another value.
func compare(t *testing.T, what, old, current string, changed ...string) {
	t.Helper()
	found := differences(documents(t, old), documents(t, current), "", slices.Concat(notStored, changed))
	if len(found) > 0 {
		t.Errorf("%s: %d differences from what the old programs have shown:\n%s", what, len(found), strings.Join(found[:min(len(found), 10)], "\n"))
	}
}

// documents decodes a sequence of JSON documents, with exact numbers.
func documents(t *testing.T, text string) (all []any) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for decoder.More() {
		var document any
		if err := decoder.Decode(&document); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		all = append(all, document)
	}
	return all
}

func differences(old, current any, path string, changed []string) (found []string) {
	switch old := old.(type) {
	case map[string]any:
		fields, _ := current.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(old)) {
			value, exists := fields[name]
			field := path + "." + name
			switch {
			case !exists:
				found = append(found, fmt.Sprintf("%s is missing, was %v", field, old[name]))
			case !slices.ContainsFunc(changed, func(end string) bool { return strings.HasSuffix(field, "."+end) }):
				found = append(found, differences(old[name], value, field, changed)...)
			}
		}
	case []any:
		list, _ := current.([]any)
		if len(list) != len(old) {
			return []string{fmt.Sprintf("%s has %d elements, had %d", path, len(list), len(old))}
		}
		for i := range old {
			found = append(found, differences(old[i], list[i], fmt.Sprintf("%s[%d]", path, i), changed)...)
		}
	default:
		if text, ok := current.(string); old != current && (!ok || !isRewording(text, old)) {
			return []string{fmt.Sprintf("%s is %v, was %v", path, current, old)}
		}
	}
	return found
}

// rewording maps a current phrase to the wording of older programs. It applies to text that is
// generated for display rather than stored.
type rewording struct {
	current *regexp.Regexp
	old     string
}

// latestRewordings convert the current wording to that of version 0.9.0.
var latestRewordings = []rewording{
	{regexp.MustCompile(`^attempt to delete `), "delete "},
	{regexp.MustCompile(`by (\S+) \(administrator\)`), "by admin override (as $1)"},
	{regexp.MustCompile(`(killed|released|stopped) by an administrator`), "$1 by admin override"},
	{regexp.MustCompile(`(^|; )results stored`), "${1}its results are stored"},
	{regexp.MustCompile(`\S+ no longer keeps a copy of the results`), "only the controllers keep its results now"},
}

// recentRewordings convert the wording of version 0.9.0 to that of 0.8.0.
var recentRewordings = []rewording{
	{regexp.MustCompile(`the agent on (\S+) registered`), "the agent of $1 registered"},
	{regexp.MustCompile(`asked to (stop|requeue|save|start|wake|release|extend|change|delete) `), "requested to $1 "},
	{regexp.MustCompile(`host (\S+) is no longer drained`), "the drain of host $1 ended"},
	{regexp.MustCompile(`with the (\w+) role`), "with the role $1"},
	{regexp.MustCompile(`\(non-voter\)`), "(without a vote)"},
	{regexp.MustCompile(`membership record for controller`), "record of controller"},
	{regexp.MustCompile(`(controller \S+) reported version`), "$1 reported its version"},
	{regexp.MustCompile(`a setting or quota changed`), "the settings changed"},
	{regexp.MustCompile(`(\S+) reported that (j-\d+) is running`), "$2 was started on $1"},
	{regexp.MustCompile(`reported that (j-\d+) ended`), "reported the end of $1"},
	{regexp.MustCompile(` \(repeat of an earlier report; nothing changed\)`), ""},
	{regexp.MustCompile(`\(repeat of an earlier request; nothing changed\)`), "(repeated, without an effect)"},
	{regexp.MustCompile(`the files for (j-\d+) were uploaded`), "the files of $1 are complete"},
	{regexp.MustCompile(`a fault was reported on (\S+?)(: |$)`), "a fault of $1 was reported$2"},
	{regexp.MustCompile(`reported its device checks`), "reported the checks of its devices"},
	{regexp.MustCompile(`reported its notes for users`), "reported its usage sheets"},
	{regexp.MustCompile(`the notes for users on`), "the usage sheets of"},
	{regexp.MustCompile(`checked for unreachable hosts, disconnected clients and expired time limits`), "checked the contact with hosts and clients, and the time limits"},
	{regexp.MustCompile(`a status problem for the chat webhook`), "a problem for the chat"},
	{regexp.MustCompile(`(\S+) signed in through issuer (\S+)`), "issuer $2 confirmed $1"},
	{regexp.MustCompile(`recorded which tokens were used`), "recorded the use of tokens"},
	{regexp.MustCompile(`revoked token`), "revoked the token"},
	{regexp.MustCompile(` undrained `), " ended the drain of "},
	{regexp.MustCompile(`(j-\d+) from its hosts and the controllers`), "$1 everywhere"},
	{regexp.MustCompile(`(j-\d+) from its hosts`), "$1 on its hosts"},
	{regexp.MustCompile(`requested (a )?file transfer`), "requested ${1}copy"},
	{regexp.MustCompile(`the host of (\S+) is unreachable`), "no contact with the host of $1"},
	{regexp.MustCompile(`(\S+) is reported by its host again`), "the host of $1 reports it again"},
	{regexp.MustCompile(`(after \S+) became unreachable`), "$1 went silent"},
	{regexp.MustCompile(`was updated from its sign-in claim`), "has followed its claim"},
	{regexp.MustCompile(`files outside the --results paths`), "files outside of --results"},
	{regexp.MustCompile(`\. Logs: rc logs`), ". Output: rc logs"},
	{regexp.MustCompile(`Inspect it: (rc ssh j-\d+)\. Rerun it without`), "Look: $1. Repeat without"},
}

// rewordings convert the wording of version 0.8.0 to that of earlier versions.
var rewordings = []rewording{
	{regexp.MustCompile(`in use by (\S+)'s (?:job|hold) `), "held by $1 with job "},
	{regexp.MustCompile(`^(\S+)'s (job|hold) (j-\d+) on `), "$2 $3 of $1 on "}, // in a webhook
	{regexp.MustCompile(`(\S+)'s hold (j-\d+) keeps`), "hold $2 of $1 keeps"},
	{regexp.MustCompile(`kept for (\S+)'s job (j-\d+)`), "kept for job $2 of $1"},
	{regexp.MustCompile(`(j-\d+) started on `), "$1 was started on "},
	{regexp.MustCompile(`(j-\d+) ended (by|at|without) `), "$1 ended: ended $2 "},
	{regexp.MustCompile(`(j-\d+) is being stopped`), "$1 is to end"},
	{regexp.MustCompile(`(\S+) has all the files for (\S+ \w+ j-\d+)`), "the files of $2 are complete on $1"},
	{regexp.MustCompile(`(\S+)'s (?:job|hold) (j-\d+)`), "$2 of $1"},
	{regexp.MustCompile(`on one host, but none is free`), "on one host, and none is free"},
	{regexp.MustCompile(`(gpu[-\d]+) is free`), "$1 is ready"},
	{regexp.MustCompile(`set (\S+)'s (quota|hard limit) to`), "set the $2 of $1 to"},
	{regexp.MustCompile(`set the default quota to`), "set the quota of every user to"},
	{regexp.MustCompile(`the devices it needs are unavailable, or in use by`), "devices that it needs are out of the pool, or used by"},
}

// isRewording reports whether old is an older program's wording of the current message text.
func isRewording(text string, old any) bool {
	was, isText := old.(string)
	if author := leadingAuthor.FindString(text); isText && author != "" {
		rest := strings.TrimPrefix(text, author)
		if strings.TrimSpace(rest) == strings.TrimSpace(strings.Replace(was, " "+author, "", 1)) {
			return true
		}
	}
	latest := reword(text, latestRewordings)
	recent := reword(latest, recentRewordings)
	forms := []string{latest, recent, reword(recent, rewordings)}
	return isText && (slices.Contains(forms, was) || slices.Contains(forms, resultsSubject.ReplaceAllString(was, "$1$2")))
}

// leadingAuthor matches the author at the start of a log entry's summary. Old programs omitted it, or
// showed it further right.
var leadingAuthor = regexp.MustCompile(`^by=(?:"[^"]*"|\S+)`)

// resultsSubject matches the job name that old versions of rc why printed before each history entry
// about the job's results. The current version omits that name.
var resultsSubject = regexp.MustCompile(`(^|; )(?:\S+'s job j-\d+|j-\d+ of \S+): ([^;]*\bresults\b)`)

func reword(text string, phrases []rewording) string {
	for _, r := range phrases {
		text = r.current.ReplaceAllString(text, r.old)
	}
	return text
}

func TestComparisonAcceptsOnlyNewFieldsAndListedChanges(t *testing.T) {
	const old = `{"id": 9007199254740993, "age": 1, "jobs": [{"state": "queued"}]}`
	for current, want := range map[string]int{
		`{"id": 9007199254740993, "age": 2, "jobs": [{"state": "queued", "new": 1}]}`: 0,
		`{"id": 9007199254740992, "age": 1, "jobs": [{"state": "queued"}]}`:           1,
		`{"id": 9007199254740993, "jobs": [{"state": "queued"}]}`:                     1,
		`{"id": 9007199254740993, "age": 1, "jobs": [{"state": {}}]}`:                 1,
		`{"id": 9007199254740993, "age": 1, "jobs": [{"state": "queued"}, {}]}`:       1,
		`{"id": "9007199254740993", "age": 1, "jobs": null}`:                          2,
	} {
		if found := differences(documents(t, old), documents(t, current), "", []string{"age"}); len(found) != want {
			t.Errorf("%s: %q, want %d differences", current, found, want)
		}
	}
}

func TestARewordingHidesNoOtherChange(t *testing.T) {
	for _, c := range []struct {
		current, old string
		want         bool
	}{
		{"by=olga user=cat max=3", "user=cat max=3", true},
		{"by=olga name=ci join", "name=ci by=olga join", true},
		{"by=olga user=cat max=4", "user=cat max=3", false},
		{"by=olga name=ci join", "name=ci by=ann join", false},
		{"results stored", "ann's job j-1: its results are stored", true},
		{"killed by bob", "ann's job j-1: killed by bob", false},
	} {
		if got := isRewording(c.current, c.old); got != c.want {
			t.Errorf("%q counts as a rewording of %q: %t, want %t", c.current, c.old, got, c.want)
		}
	}
}

var lineTime = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}`)

// sameOutput requires equal text, and equal times within their precision. Data that happens to be sent together
// shares a time within 10 ms (see relay/DESIGN.md), and it is sent twice: to a copy, and to the reader.
func sameOutput(old, current string) bool {
	return slices.Equal(lineTime.Split(old, -1), lineTime.Split(current, -1)) &&
		slices.EqualFunc(lineTime.FindAllString(old, -1), lineTime.FindAllString(current, -1), func(a, b string) bool {
			was, errOld := time.Parse(time.DateTime, a)
			is, errCurrent := time.Parse(time.DateTime, b)
			return errOld == nil && errCurrent == nil && is.Sub(was).Abs() < 20*time.Millisecond
		})
}

func TestOutputMayDifferOnlyByThePrecisionOfItsTimes(t *testing.T) {
	for current, want := range map[string]bool{
		"2026-12-29 21:55:42.289 seed 1\n": true,
		"2026-12-29 21:55:42.308 seed 1\n": false,
		"2026-12-29 21:55:42.288 seed 2\n": false,
		"seed 1\n":                         false,
	} {
		if got := sameOutput("2026-12-29 21:55:42.288 seed 1\n", current); got != want {
			t.Errorf("%q: same is %v", current, got)
		}
	}
}
