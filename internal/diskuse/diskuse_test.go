package diskuse

import (
	"reflect"
	"testing"
	"time"

	"rcd/wire"
)

func TestAShareCountsOnceAndLocalDisksAddUp(t *testing.T) {
	early, late := time.Unix(1e9, 0), time.Unix(2e9, 0)
	var totals Totals
	for _, d := range []wire.Disk{
		{Share: "nas:/home/ann", Usage: []wire.StorageUse{{User: "ann", VolumeBytes: 500, ResultBytes: 1, MeasuredAt: early}}},
		{Share: "nas:/home", Usage: []wire.StorageUse{{User: "ann", VolumeBytes: 300, ResultBytes: 2, MeasuredAt: late}}},
		{Share: "nas:/home", Usage: []wire.StorageUse{{User: "ann", VolumeBytes: 400, MeasuredAt: early}}},
		{Usage: []wire.StorageUse{{User: "bob", VolumeBytes: 200, MeasuredAt: late}, {ResultBytes: 900, MeasuredAt: late}}},
		{Usage: []wire.StorageUse{{User: "bob", VolumeBytes: 200, MeasuredAt: late}}},
	} {
		totals.Add(d)
	}
	want := []wire.StorageUse{
		{User: "bob", VolumeBytes: 400, MeasuredAt: late},
		{User: "ann", VolumeBytes: 300, ResultBytes: 3, MeasuredAt: early},
		{ResultBytes: 900, MeasuredAt: late},
	}
	if got := totals.Users(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
