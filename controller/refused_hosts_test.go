package controller

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/jepsen/alarmtext"
)

func TestRefusedHostsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r refusedHosts
		r.add("two words")
		if alarm, raised := r.alarm(time.Now()); raised {
			t.Errorf("an invalid name is shown: %s", alarm.Message)
		}
		for i := range maxRefusedHosts + 1 {
			r.add("box" + strconv.Itoa(i))
		}
		if len(r.last) != maxRefusedHosts {
			t.Errorf("%d names, want %d", len(r.last), maxRefusedHosts)
		}
		many, _ := r.alarm(time.Now())
		alarmtext.CheckAlarms(t, many)
		time.Sleep(refusalShown + time.Second)
		r.add("box7")
		if alarm, _ := r.alarm(time.Now()); !strings.Contains(alarm.Message, "(box7)") {
			t.Errorf("%q, want only box7", alarm.Message)
		}
	})
}
