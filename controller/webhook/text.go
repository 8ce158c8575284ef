package webhook

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/fsm"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// jobOf returns the job of a webhook, or nil if it has none or the job was deleted. For the end of a job
// on several hosts, it is the job on the host that has failed first.
func jobOf(view *fsm.View, w *model.Webhook) *model.Job {
	job := view.Job(w.Job)
	if job == nil || w.Kind != model.WebhookJobEnded {
		return job
	}
	order := func(j *model.Job) int { // a failure of a device or a host, failed or lost, killed, succeeded
		if i := slices.Index([]model.Origin{model.OriginHost, model.OriginDevice}, j.Origin); i >= 0 && j.Lease != 0 && j.End != model.EndWithRank {
			return -2 - i
		}
		return slices.Index([]model.JobState{model.JobKilled, model.JobSucceeded}, j.State)
	}
	later := func(j *model.Job) int { // the ends in one entry have the same time
		if j.AfterOtherRank() {
			return 1
		}
		return 0
	}
	return slices.MinFunc(view.Ranks(job), func(a, b *model.Job) int {
		return cmp.Or(cmp.Compare(order(a), order(b)), cmp.Compare(later(a), later(b)), cmp.Compare(a.EndUptimeMS, b.EndUptimeMS))
	})
}

// maxText is the length of a message in characters. Discord rejects longer ones, and the webhooks behind a
// rejected one wait.
const maxText = 2000

// textOf returns a webhook as a message for a chat: the people whom it mentions, what has happened, and
// the command for the next step. body contains the other fields.
func textOf(w *model.Webhook, body *wire.Webhook, job *model.Job) string {
	var mentions strings.Builder
	for _, name := range body.Notify {
		mentions.WriteString(mention(name) + " ")
	}
	return textfmt.Chars(mentions.String()+plainText(sentence(w, body, job)), maxText)
}

func sentence(w *model.Webhook, body *wire.Webhook, job *model.Job) string {
	subject, details := subjectOf(w, body, job), ". Details: rc describe "+cmp.Or(body.Array, body.Job, w.Device)
	if isAboutHost(w) {
		return w.Reason + ". Details: rc status"
	}
	switch w.Kind {
	case model.WebhookGap:
		return body.Reason + ". Details: rc status"
	case model.WebhookProblem, model.WebhookProblemEnded:
		return problemSentence(w)
	case model.WebhookRackSilent:
		return "rack " + w.Rack + " is unreachable: " + w.Reason + ". Check its power and network. Details: rc status"
	case model.WebhookRackContact:
		return "rack " + w.Rack + " is reachable again: " + w.Reason + ". Check that all of them are back: rc status"
	case model.WebhookDeviceRecovered:
		return w.Device + " returned to service after " + w.Reason + details
	case model.WebhookVerifyFailed, model.WebhookDeviceUnhealthy, model.WebhookWorkerLost:
		text := w.Device + " is out of service: " + w.Reason
		if w.Job != 0 {
			text += " (" + subject + ")"
		}
		return text + ". Details: rc describe " + w.Device
	}
	switch {
	case w.Array != 0 && w.Kind == model.WebhookJobStarted:
		return subject + " has started: " + w.Reason + details
	case w.Array != 0:
		return subject + " has ended: " + w.Reason + details
	case job != nil && job.Hosts > 1:
		subject += fmt.Sprintf(" on %d hosts", job.Hosts)
	case w.Device != "":
		subject += " on " + w.Device
	}
	switch {
	case w.Kind == model.WebhookJobStarted && job != nil && job.Kind == model.KindHold:
		return subject + " is ready: " + w.Reason + ". Use it: rc exec --tty " + body.Job
	case w.Kind == model.WebhookJobStarted:
		return subject + " has started: " + w.Reason + ". Logs: rc logs -f " + body.Job
	case w.Kind == model.WebhookHoldEnding:
		return subject + " ends" + when(body.At, job) + ": " + w.Reason + ". Keep it: rc extend " + body.Job + " 1h"
	case w.Kind == model.WebhookJobKept && job != nil:
		again := "rc again " + body.Job
		if job.ShouldResume() {
			again += " --resume"
		}
		return subject + ": " + oldtext.Reword(job.EndText()) + "; " + w.Reason + ". Inspect it: rc ssh " + body.Job + ". Rerun it without queueing: " + again
	case job == nil || !job.State.Terminal(), w.Kind == model.WebhookResultsEvicted:
		return subject + ": " + w.Reason + details
	}
	how := oldtext.Reword(job.EndText())
	if job.Hosts > 1 && job.State != model.JobSucceeded {
		how = fmt.Sprintf("rank %d on host %s: %s", job.Rank, job.Host, how)
	}
	if job.StartedAtMS != 0 {
		ran := time.Duration(job.FinishedAtMS-job.StartedAtMS) * time.Millisecond
		how += " (ran for " + model.FormatDuration(ran.Round(time.Second)) + ")"
		if job.Kind == model.KindJob && !job.Stdio.Attached() {
			details = ". Logs: rc logs " + body.Job
		}
	}
	return subject + ": " + how + details
}

// when returns the end of a hold, such as " in 10m, at 15:04 UTC".
func when(now time.Time, hold *model.Job) string {
	if hold == nil {
		return " soon"
	}
	end := time.UnixMilli(hold.StartedAtMS + hold.MaxRuntimeS*1000).UTC()
	left := end.Sub(now).Round(time.Second)
	if left > 2*time.Minute {
		left = left.Round(time.Minute)
	}
	return " in " + model.FormatDuration(left) + ", at " + end.Format("15:04 MST")
}

// maxCommand is the length of a command or a reason in a message, in characters.
const maxCommand = 80

// subjectOf returns the job of a webhook in words, such as "job j-7 (python train.py)", or "".
// Only notifications contain the command: their submitter has requested them.
func subjectOf(w *model.Webhook, body *wire.Webhook, job *model.Job) string {
	if w.Job == 0 {
		return ""
	}
	text := "job " + body.Job
	if w.Array != 0 {
		text = "array " + body.Array
	} else if job != nil {
		text = job.Kind.String() + " " + body.Job
	}
	if job != nil {
		if job.Name != "" {
			text += ` "` + job.Name + `"`
		}
		if !slices.Contains(body.Notify, job.Submitter) {
			text = job.Submitter + "'s " + text
		}
		if w.Kind.Notice() && (!isUnrequested(w.Kind) || len(job.Notify) > 0) {
			what := strings.Join(job.Command, " ")
			if job.Kind == model.KindHold {
				what = job.Note
			} else if w.Array == 0 {
				what = strings.Join(job.ExpandedCommand(), " ")
			}
			text += " (" + textfmt.Chars(strings.Join(strings.Fields(what), " "), maxCommand) + ")"
		}
	}
	return text
}

// plainText returns a text as one line in which no character has a special meaning for a chat.
func plainText(text string) string {
	text = textfmt.Line(text)
	for _, m := range markup {
		if m.pair.MatchString(text) {
			text = strings.ReplaceAll(text, m.mark, m.similar)
		}
	}
	return special.Replace(text)
}

// markup lists the marks of code, emphasis, struck and hidden text. The chats have no escape in common,
// so a mark that occurs as a pair is replaced by a similar character. Underscores within words are no marks.
var markup = []struct {
	pair          *regexp.Regexp
	mark, similar string
}{
	{regexp.MustCompile("`.*`"), "`", "ˋ"},
	{regexp.MustCompile(`\*.*\*`), "*", "∗"},
	{regexp.MustCompile(`~.*~`), "~", "∼"},
	{regexp.MustCompile(`\|\|.*\|\|`), "|", "∣"},
	{regexp.MustCompile(`\b_.*_\b`), "_", "ˍ"},
}

// special replaces single characters. Slack requires the first three replacements. The space without
// width prevents mentions, for example of @channel, and links of Mattermost with another text.
var special = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b", "](", "]\u200b(")

var (
	slackMember = regexp.MustCompile(`^[UW][A-Z0-9]{7,}$`)
	chatName    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
)

// groupMentions are names that mention everyone in a channel. Mattermost ignores punctuation marks after a name.
var groupMentions = []string{"all", "channel", "everyone", "here"}

// mention returns the mention of a person. In Slack, only member IDs work. The host of a submitter such
// as ann@laptop is left out.
func mention(name string) string {
	user, _, _ := strings.Cut(strings.TrimPrefix(name, "@"), "@")
	switch {
	case slackMember.MatchString(name):
		return "<@" + name + ">"
	case chatName.MatchString(user) && !slices.Contains(groupMentions, strings.ToLower(strings.TrimRight(user, "._-"))):
		return "@" + user
	}
	return plainText(name)
}

// isUnrequested reports whether a notification is also sent for a job without Notify.
func isUnrequested(kind model.WebhookKind) bool {
	return kind == model.WebhookJobKept || kind == model.WebhookResultsEvicted
}
