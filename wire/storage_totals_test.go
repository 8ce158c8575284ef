package wire

import (
	"reflect"
	"testing"
	"time"
)

func TestAShareCountsOnceAndLocalDisksAddUp(t *testing.T) {
	early, late := time.Unix(1e9, 0), time.Unix(2e9, 0)
	var totals StorageTotals
	for _, d := range []Disk{
		{Share: "nas:/home/ann", Usage: []StorageUse{{User: "ann", VolumeBytes: 500, ResultBytes: 1, MeasuredAt: early}}},
		{Share: "nas:/home", Usage: []StorageUse{{User: "ann", VolumeBytes: 300, ResultBytes: 2, MeasuredAt: late}}},
		{Share: "nas:/home", Usage: []StorageUse{{User: "ann", VolumeBytes: 400, MeasuredAt: early}}},
		{Usage: []StorageUse{{User: "bob", VolumeBytes: 200, MeasuredAt: late}, {ResultBytes: 900, MeasuredAt: late}}},
		{Usage: []StorageUse{{User: "bob", VolumeBytes: 200, MeasuredAt: late}}},
	} {
		totals.Add(d)
	}
	want := []StorageUse{
		{User: "bob", VolumeBytes: 400, MeasuredAt: late},
		{User: "ann", VolumeBytes: 300, ResultBytes: 3, MeasuredAt: early},
		{ResultBytes: 900, MeasuredAt: late},
	}
	if got := totals.Users(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
