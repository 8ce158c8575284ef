// Package nonzero generates nonzero values for tests that check every field of a type, so that new
// fields are covered automatically.
package nonzero

import (
	"reflect"
	"time"
)

// number is not 1, because one device and one host are the same as the default.
const number = 2

// Set gives v, and everything that it contains, a value other than zero. Numbers become 2, durations 2 s,
// and texts "x"; lists and maps get one element. It panics for a type that it cannot fill.
func Set(v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(number * time.Second))
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2100, time.January, 1, 0, 0, 0, 0, time.UTC)))
	case v.CanInt():
		v.SetInt(number)
	case v.CanUint():
		v.SetUint(number)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		Set(v.Index(0))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		Set(v.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			Set(v.Field(i))
		}
	case v.Kind() == reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		Set(key)
		Set(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	default:
		panic("nonzero: no case for " + v.Type().String())
	}
}

// All returns a T in which everything is set.
func All[T any]() (value T) {
	Set(reflect.ValueOf(&value).Elem())
	return value
}

// Only returns a struct in which only the field with a name is set. It panics if T has no such field.
func Only[T any](name string) (value T) {
	Set(reflect.ValueOf(&value).Elem().FieldByName(name))
	return value
}
