package client

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"testing"

	"rcd/internal/testing/nonzero"
	"rcd/wire"
)

// nameInBody maps an option to its request body field, where their names differ.
var nameInBody = map[string]string{
	"MaxRuntime": "MaxRuntimeSeconds", "IdleTimeout": "IdleTimeoutSeconds", "Keep": "KeepSeconds", "Session": "SessionSeconds",
}

// headerOf maps an option to the header that carries it.
var headerOf = map[string]string{
	"RequestID": wire.HeaderRequestID, "StartBy": wire.HeaderStartWithin, "QueueSession": wire.HeaderQueueSession,
	"Merge": wire.HeaderMerge, "Survive": wire.HeaderSurvive, "Screen": wire.HeaderScreen,
}

// received returns the body and the headers of the request that send makes.
func received[Body any](t *testing.T, send func(*Client) error) (body Body, header http.Header) {
	t.Helper()
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "a", func(w http.ResponseWriter, r *http.Request) {
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			header = r.Header
			// Without After in the response, Submit would conclude that the controller ignores
			// dependencies, and kill the job.
			answerJSON(w, http.StatusCreated, wire.Job{After: []string{"j-1"}})
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		c.submitter = ""
		if err := send(c); err != nil {
			t.Error(err)
		}
	})
	return body, header
}

// checkEachOption sends one request for each field of Opts, with only that field set. The value
// must arrive in the matching Body field or header, and nowhere else. Every field of Body must have
// an option. refused names the options to skip, because the call under test does not accept them.
func checkEachOption[Opts, Body any](t *testing.T, send func(Opts) (Body, http.Header), refused ...string) {
	t.Helper()
	reached := map[string]bool{}
	for field := range reflect.TypeFor[Opts]().Fields() {
		if slices.Contains(refused, field.Name) {
			continue
		}
		var want Body
		name := cmp.Or(nameInBody[field.Name], field.Name)
		if _, inBody := reflect.TypeFor[Body]().FieldByName(name); inBody {
			want = nonzero.Only[Body](name)
			reached[name] = true
		} else if headerOf[field.Name] == "" {
			t.Errorf("%T has no field %s; add it, or list the option in nameInBody or headerOf", want, name)
			continue
		}
		got, header := send(nonzero.Only[Opts](field.Name))
		if !reflect.DeepEqual(got, want) {
			t.Errorf("with %s, the body is %s, want %s; copy the option in request", field.Name, asJSON(t, got), asJSON(t, want))
		}
		for option, key := range headerOf {
			value := header.Get(key)
			arrived := value != ""
			// Every request has a request ID, so look for the value that nonzero.Only sets.
			if option == "RequestID" {
				arrived = value == "x"
			}
			if arrived != (option == field.Name) {
				t.Errorf("with %s, the header %s is %q", field.Name, key, value)
			}
		}
	}
	for field := range reflect.TypeFor[Body]().Fields() {
		if !reached[field.Name] {
			t.Errorf("%s has no option for %s.%s; add one", reflect.TypeFor[Opts](), reflect.TypeFor[Body](), field.Name)
		}
	}
}

func asJSON(t *testing.T, value any) []byte {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestEachSubmitOptionReachesTheController(t *testing.T) {
	t.Run("Submit", func(t *testing.T) {
		checkEachOption(t, func(o SubmitOptions) (wire.SubmitRequest, http.Header) {
			return received[wire.SubmitRequest](t, func(c *Client) error {
				_, err := c.Submit(context.Background(), o)
				return err
			})
		})
	})
	t.Run("SubmitArray", func(t *testing.T) {
		checkEachOption(t, func(o SubmitOptions) (wire.SubmitRequest, http.Header) {
			body, header := received[wire.ArrayRequest](t, func(c *Client) error {
				_, err := c.SubmitArray(context.Background(), o, ArrayOptions{})
				return err
			})
			return body.Job, header
		})
	})
	t.Run("SubmitAll", func(t *testing.T) {
		checkEachOption(t, func(o SubmitOptions) (wire.SubmitRequest, http.Header) {
			body, header := received[wire.BatchRequest](t, func(c *Client) error {
				_, err := c.SubmitAll(context.Background(), []SubmitOptions{o}, "")
				return err
			})
			if len(body.Jobs) != 1 {
				t.Fatalf("the batch has %d jobs, want 1", len(body.Jobs))
			}
			return body.Jobs[0], header
		}, "RequestID", "StartBy", "QueueSession", "Merge", "Survive", "Screen")
	})
}

func TestEachAgainOptionReachesTheController(t *testing.T) {
	t.Run("Again", func(t *testing.T) {
		checkEachOption(t, func(o AgainOptions) (wire.AgainRequest, http.Header) {
			return received[wire.AgainRequest](t, func(c *Client) error {
				_, err := c.Again(context.Background(), "j-1", o)
				return err
			})
		})
	})
	t.Run("AgainArray", func(t *testing.T) {
		checkEachOption(t, func(o AgainOptions) (wire.AgainRequest, http.Header) {
			body, header := received[wire.ArrayAgainRequest](t, func(c *Client) error {
				_, err := c.AgainArray(context.Background(), "a-1", o, AgainArrayOptions{})
				return err
			})
			return body.Job, header
		})
	})
}

// spoil replaces the strings in v, a value filled by nonzero.Set, with invalid UTF-8. It reports
// whether v contains any strings.
func spoil(v reflect.Value) bool {
	const text = "\xff"
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
		return true
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"x": text}))
		return true
	case reflect.Pointer:
		return spoil(v.Elem())
	case reflect.Slice:
		return spoil(v.Index(0))
	}
	return false
}

func checkEachText[Opts interface{ check() error }](t *testing.T) {
	t.Helper()
	unchecked := []string{
		"Kind", "Stdio", "Pull", "Hold", "Job", "After", "AfterAny", // the controller rejects unknown values
		"RequestID", "IdempotencyKey", // opaque keys, which only need to be the same on every retry
	}
	for field := range reflect.TypeFor[Opts]().Fields() {
		o := nonzero.Only[Opts](field.Name)
		if !spoil(reflect.ValueOf(&o).Elem().FieldByName(field.Name)) {
			continue
		}
		if refused := o.check() != nil; refused == slices.Contains(unchecked, field.Name) {
			t.Errorf("%T.%s is not UTF-8, and refused is %v; add it either to check or to unchecked", o, field.Name, refused)
		}
	}
}

func TestEachTextOptionMustBeUTF8(t *testing.T) {
	checkEachText[SubmitOptions](t)
	checkEachText[AgainOptions](t)
}
