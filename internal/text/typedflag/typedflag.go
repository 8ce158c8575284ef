// Package typedflag connects package typed to the flags, arguments and environment variables of rc
// and rcd. It also makes enum values case-insensitive.
//
// It must leave all value parsing to package typed, so that flags and configuration files accept
// the same syntax.
//
// Start with Options.
package typedflag

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"rcd/internal/text/typed"
)

// Options returns the options for kong.New. They also allow an equals sign after a short flag, as in
// -o=json or -n=50, which kong would make a part of the value.
func Options() []kong.Option {
	known := kong.NewRegistry().RegisterDefaults()
	return []kong.Option{
		kong.KindMapper(reflect.String, withoutEquals{anyCase{known.ForType(reflect.TypeFor[string]())}}),
		kong.KindMapper(reflect.Int, withoutEquals{known.ForType(reflect.TypeFor[int]())}),
		kong.KindMapper(reflect.Bool, boolean{}),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration)),
	}
}

func decodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := typed.Duration(strings.TrimPrefix(text, "="))
	target.SetInt(int64(d))
	return err
}

type boolean struct{}

// IsBool tells kong that the flag needs no value.
func (boolean) IsBool() bool { return true }

// Decode reads the value that is attached to the flag. Without one, the flag is true.
func (boolean) Decode(ctx *kong.DecodeContext, target reflect.Value) (err error) {
	value := true
	if ctx.Scan.Peek().Type == kong.FlagValueToken {
		value, err = typed.Bool(fmt.Sprint(ctx.Scan.Pop().Value))
	}
	target.SetBool(value)
	return err
}

type anyCase struct{ kong.Mapper }

// Decode reads a text, and replaces a word of the enumeration by its declared spelling.
func (m anyCase) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	if err := m.Mapper.Decode(ctx, target); err != nil || ctx.Value.Enum == "" {
		return err
	}
	for _, word := range ctx.Value.EnumSlice() {
		if strings.EqualFold(word, strings.TrimSpace(target.String())) {
			target.SetString(word)
		}
	}
	return nil
}

type withoutEquals struct{ kong.Mapper }

// Decode reads a value without the equals sign before it.
func (m withoutEquals) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	next := ctx.Scan.Peek()
	if text, ok := next.Value.(string); ok && next.Type == kong.ShortFlagTailToken && strings.HasPrefix(text, "=") {
		ctx.Scan.Pop()
		ctx.Scan.PushTyped(strings.TrimPrefix(text, "="), kong.FlagValueToken)
	}
	return m.Mapper.Decode(ctx, target)
}
