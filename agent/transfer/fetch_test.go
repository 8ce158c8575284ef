package transfer

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

func TestAFetchWaitsForALeaderButNotForeverWithOne(t *testing.T) {
	objects := map[string][]byte{}
	add := func(object []byte) bundle.Ref {
		objects[bundle.SumOf(object).String()] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	list := bundle.EncodeList([]bundle.Entry{{Path: []byte("a"), Type: bundle.File, Mode: 0o644, Size: 1}})
	id := add(bundle.Manifest{Lists: []bundle.Ref{add(list)}, Data: []bundle.Ref{add([]byte("x"))}}.Encode()).Sum
	for _, leader := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, s := newManager(t)
			if !leader {
				s.silence = time.Hour
			}
			begun := time.Now()
			s.fetch = func(sum string) ([]byte, error) {
				if time.Since(begun) > 2*FetchTimeout {
					return objects[sum], nil
				}
				<-time.After(time.Minute)
				return nil, client.ErrUnreachable
			}
			_, err := m.Prepare(t.Context(), &wire.StartJob{}, workdir.Bundle{Job: workdir.Job{Number: 1}, ID: id})
			if (err != nil) != leader || errors.As(err, new(FetchError)) != leader || time.Since(begun) < FetchTimeout {
				t.Errorf("with a leader %v: %v after %v", leader, err, time.Since(begun))
			}
		})
	}
}

func TestAJobStartsWithoutLostResultsOnlyIfTheyAreItsOwn(t *testing.T) {
	prepare := func(source string) (model.Prepared, error) {
		m, s := newManager(t)
		s.layers = []model.Layer{{Source: source, Parts: []model.LayerPart{{Job: source, Bundle: bundle.SumOf(nil).String()}}}}
		start := &wire.StartJob{Workdir: &wire.DirectoryOrder{Number: 2, Layers: true}}
		start.Job = 2
		return m.Prepare(t.Context(), start, workdir.Bundle{Job: workdir.Job{Number: 2}})
	}
	if prepared, err := prepare("j-2"); err != nil || !prepared.Lost {
		t.Errorf("without its own results: %+v, %v; want a start that reports the loss", prepared, err)
	}
	if _, err := prepare("j-1"); !errors.As(err, new(SourceError)) {
		t.Errorf("without the results of another job: %v, want a SourceError", err)
	}
}
