package fsm

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"rcd/internal/codec"
	"rcd/model"
)

// encodesLikeSnapshots fails unless one hasher encodes each of the jobs as a snapshot stores it.
func encodesLikeSnapshots(t *testing.T, what string, jobs ...model.Job) *hasher {
	t.Helper()
	h := new(hasher)
	for i := range jobs {
		h.buf.Reset()
		encodeJob(h, &jobs[i])
		if want := codec.MustMarshal(storedJob(&jobs[i], new(model.Job))); !bytes.Equal(h.buf.Bytes(), want) {
			t.Fatalf("%s, job %d: encoded as %x, want %x", what, i, h.buf.Bytes(), want)
		}
	}
	return h
}

func TestMembersOfAnyNumberAreHashedAsTheyAreStored(t *testing.T) {
	var members []model.Job
	// The other fields contain the values that mark the two numbers.
	member := model.Job{Template: new(model.Template), Array: math.MaxUint64, EndUptimeMS: math.MaxUint32, Gates: model.GateAtOnce}
	for _, limit := range []uint64{1, 23, math.MaxUint8, math.MaxUint16, math.MaxUint32, math.MaxUint64} {
		for _, n := range []uint64{limit, limit + 1} {
			member.Number, member.Combination = n, uint32(n)
			members = append(members, member)
		}
	}
	if h := encodesLikeSnapshots(t, "numbers", members...); h.jobs.last != &members[0] {
		t.Error("members that are alike were encoded separately")
	}
}

func TestEveryStoredFieldOfAMemberIsInTheDigest(t *testing.T) {
	plain := model.Job{Number: 7, Combination: 3, Template: new(model.Template)}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[model.Job]()) {
		if field.Anonymous {
			continue
		}
		other := plain
		switch v := reflect.ValueOf(&other).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.String:
			v.SetString("x")
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Map:
			v.Set(reflect.ValueOf(map[string]string{"x": "y"}))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
		encodesLikeSnapshots(t, field.Name+" (a new field belongs into alike or onlyQueued)", plain, plain, other, other, plain)
	}
}
