package gateway

import (
	"strings"
	"testing"

	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

func TestTheRefusalNamesTheJobThatAServiceYieldsTo(t *testing.T) {
	leaving := &model.Service{Name: "chat", State: model.ServiceRestarting, SleptFor: 7}
	got := new(Gateway).notReady(fsm.New(fsm.Options{}).View(), leaving, nil)
	if got.Code != wire.CodeServiceUnavailable || !strings.Contains(got.Message, "yielding its devices to job j-7") {
		t.Errorf("%+v", got)
	}
}
