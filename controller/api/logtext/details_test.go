package logtext

import (
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// Each log message is split into a headline (who did what) and details. The rc debug archive
// includes the headlines, so they must not contain private text. These tests treat every string
// field as private unless it is listed here, so they also cover commands, events and fields that
// are added later.

// markTexts fills v recursively: it sets each string to a marker of the form <Type.Field>, and each
// boolean to the value of on. The markers reveal which fields end up in a log message.
func markTexts(v reflect.Value, name string, on bool, depth int) {
	const deepest = 8 // stops the recursion in self-referential types
	if !v.CanSet() || depth > deepest {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString("<" + name + ">")
	case reflect.Bool:
		v.SetBool(on)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		markTexts(v.Elem(), name, on, depth+1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		markTexts(v.Index(0), name, on, depth+1)
	case reflect.Struct:
		for i := range v.NumField() {
			markTexts(v.Field(i), v.Type().Name()+"."+v.Type().Field(i).Name, on, depth+1)
		}
	}
}

var markedText = regexp.MustCompile(`<(\w+\.(\w+))>`)

// checkDetails fails the test if the headline (the public first part of a log message) contains the
// marker from markTexts of any field that is neither listed in names nor a plain name such as Host.
// rc 0.6.0 finds the end of the headline by its punctuation, so checkDetails inspects the headline
// as that version computes it, and checks that text.Headline is a prefix of it.
func checkDetails(t *testing.T, text eventlog.Text, names ...string) {
	t.Helper()
	sentence := text.String()
	older := oldtext.Headline("", sentence)
	if !strings.HasPrefix(older, text.Headline) || (text.Headline == "" && sentence != "") {
		t.Errorf("the headline of %q is %q, want a beginning of %q", sentence, text.Headline, older)
	}
	names = append(names, "Host", "Hosts", "Rack", "Device", "Service", "Node", "By", "Owner", "Submitter", "User", "Members")
	for _, field := range markedText.FindAllStringSubmatch(older, -1) {
		if !slices.Contains(names, field[1]) && !slices.Contains(names, field[2]) {
			t.Errorf("rc debug would store %s of %q; put it into the details, after a colon", field[1], sentence)
		}
	}
}

func TestTheSentenceOfACommandHasFreeTextOnlyInItsDetails(t *testing.T) {
	names := strings.Fields(`ServiceRef.Name ServiceWake.Name Setting.Name GroupSet.Name GroupRemove.Name TokenCreate.Name
		TokenRevoke.Target MemberPut.ID MemberPut.Build MemberRemove.ID LeaderTransfer.ID Failover.Previous
		GroupSet.Add GroupSet.Remove Issuer.Name IssuerRemove.Name PersonSet.Name SignIn.Name SignIn.Issuer`)
	for _, on := range []bool{false, true} {
		for _, body := range everyCommand() {
			markTexts(reflect.ValueOf(body).Elem(), "", on, 0)
			text, _ := commandWords(command.Command{Body: body}, nil)
			checkDetails(t, text, names...)
		}
	}
}

func TestTheSentenceOfAnEventHasFreeTextOnlyInItsDetails(t *testing.T) {
	// For the event kinds listed in names, these fields may appear in the public headline: the
	// controllers generate them from names and numbers, so they contain no private text.
	reason, words := "Record.Reason", "Record.Words"
	const headline = "Text.Headline"
	names := map[command.EventKind][]string{
		command.EventEpoch: {reason, headline}, command.EventService: {headline}, command.EventJobExtended: {words}, command.EventSettings: {reason},
		command.EventFeature: {reason}, command.EventMembers: {reason}, command.EventDiverged: {reason},
		command.EventGeneration: {reason}, command.EventRackSilent: {reason}, command.EventRackContact: {reason},
	}
	for kind := range command.EventKind(math.MaxUint8) {
		for _, device := range []wire.DeviceView{
			{Device: wire.Device{State: model.DeviceUnhealthy.String()}, QuarantineReason: "<DeviceView.QuarantineReason>"},
			{Suspect: "<DeviceView.Suspect>"},
		} {
			r := eventlog.Record{Kind: kind}
			markTexts(reflect.ValueOf(&r).Elem(), "", false, 0)
			r.Shown = &device
			r.Parts.Details = ": " + r.Parts.Details
			c := r.StatusChange()
			change := eventlog.Text{Headline: c.Headline, Details: c.Message[len(c.Headline):]}
			for _, sentence := range []eventlog.Text{r.Text(), r.Effect(), change} {
				checkDetails(t, sentence, names[kind]...)
			}
		}
	}
}

func TestAHeadlineOmitsARemarkInAName(t *testing.T) {
	for _, name := range []string{"ann (private)", "ann: private", "ann; private", "ann:\nprivate"} {
		texts := []eventlog.Text{
			(&eventlog.Record{Kind: command.EventJobStarted, Job: 1, Owner: name}).Text(),
			(&eventlog.Record{Kind: command.EventRackSilent, Reason: name}).Effect(),
		}
		for _, cmd := range []command.Command{
			{Body: &command.JobEnqueue{Jobs: []model.JobSpec{{Submitter: name}}}},
			{Body: &command.TokenRevoke{Target: name}},
			{Body: &command.GroupSet{Name: "vision", SetMembers: true, Members: []string{name}}},
			{Body: &command.GroupSet{Name: "vision", SetMembers: true, Members: []string{name + strings.Repeat("x", MaxSummary)}}},
			{Body: &command.CARotate{}, Caller: command.Caller{Name: name}},
		} {
			text, _ := commandWords(cmd, nil)
			texts = append(texts, text)
		}
		for _, text := range texts {
			if !strings.HasSuffix(text.Headline, "ann") || !strings.Contains(text.Details, "private") {
				t.Errorf("%#v, want the remark of %q in the details", text, name)
			}
		}
	}
}
