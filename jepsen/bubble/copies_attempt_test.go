package bubble

import (
	"errors"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/model"
)

// Once the job has returned to the queue, no controller requests that output from the host.
func TestAnAttemptWhoseStartWasNotReportedKeepsItsOutput(t *testing.T) {
	for name, end := range map[string]func(f *fleet, job uint64) error{
		"requeue": func(f *fleet, job uint64) error {
			_, err := f.rc.Requeue(f.t.Context(), model.JobID(job), "ann")
			return err
		},
		"retry": func(f *fleet, job uint64) error {
			f.box.End(job, model.Outcome{End: model.EndSupervisorDied, Origin: model.OriginHost, Reason: "the host was restarted"})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				const want = "first attempt\n"
				f.copied(3, 0) // the stores are open
				f.box.WithholdStarts()
				if _, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "ann", Retries: 1}); err != nil {
					t.Fatal(err)
				}
				polling.True(t, "the start", func() bool { return len(f.box.Running()) == 1 })
				job := f.box.Running()[0]
				f.box.Print(job, want)
				if err := end(f, job); err != nil {
					t.Fatal(err)
				}
				polling.True(t, "the return to the queue", func() bool { return len(f.job(job).EarlierAttempts) == 1 })
				if got, _ := f.logs(f.leader(), job); !strings.HasPrefix(got, want) {
					t.Errorf("the output is %q, want %q", got, want)
				}
			})
		})
	}
}

func TestOutputIsIncompleteIfNoAttemptFollowsALostOne(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		j, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "ann", Retries: 1})
		if err != nil {
			t.Fatal(err)
		}
		polling.True(t, "the start", func() bool { return len(f.box.Running()) == 1 })
		job := f.box.Running()[0]
		f.box.Stop()
		time.Sleep(time.Hour) // virtual time, in which the host is written off
		if row := f.job(job); row.State != "queued" {
			t.Fatalf("the job is %s", row.State)
		}
		if err := f.rc.Kill(t.Context(), j.ID, "ann"); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := f.rc.Logs(t.Context(), j.ID, &out, false); !errors.Is(err, client.ErrOutputMissing) || !strings.Contains(out.String(), "an attempt was lost") {
			t.Errorf("output %q, error %v", &out, err)
		}
	})
}
