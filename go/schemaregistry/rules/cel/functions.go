package cel

import (
	"net/mail"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
	"github.com/google/uuid"
)

// checks are the string validators added to CEL.
var checks = map[string]func(string) bool{
	"isEmail":    isEmail,
	"isHostname": isHostname,
	"isIpv4":     func(s string) bool { at, err := netip.ParseAddr(s); return err == nil && at.Is4() },
	"isIpv6":     func(s string) bool { at, err := netip.ParseAddr(s); return err == nil && at.Is6() },
	"isUri":      func(s string) bool { at, err := url.Parse(s); return err == nil && at.IsAbs() },
	"isUriRef":   func(s string) bool { _, err := url.Parse(s); return err == nil },
	"isUuid":     func(s string) bool { return uuid.Validate(s) == nil },
}

var hostname = regexp.MustCompile(`(?i)^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*` +
	`[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func isHostname(s string) bool {
	last := s[strings.LastIndexByte(s, '.')+1:]
	return len(s) <= 253 && hostname.MatchString(s) && strings.Trim(last, "0123456789") != ""
}

func isEmail(s string) bool {
	at, err := mail.ParseAddress(s)
	name, host, _ := strings.Cut(s, "@")
	return err == nil && at.Address == s && len(s) <= 254 && len(name) <= 64 && isHostname(host)
}

var defaultEnv = sync.OnceValues(func() (*cel.Env, error) {
	options := []cel.EnvOption{
		cel.CrossTypeNumericComparisons(true), cel.EagerlyValidateDeclarations(true), ext.Strings(),
	}
	for name, check := range checks {
		binding := cel.UnaryBinding(func(value ref.Val) ref.Val {
			text, ok := value.(types.String)
			return types.Bool(ok && check(string(text)))
		})
		overload := cel.MemberOverload("string_"+name, []*cel.Type{cel.StringType}, cel.BoolType,
			binding)
		options = append(options, cel.Function(name, overload))
	}
	return cel.NewEnv(options...)
})

// DefaultEnv returns the environment of rules: standard CEL, its string extensions, and isEmail,
// isHostname, isIpv4, isIpv6, isUri, isUriRef and isUuid.
func DefaultEnv() (*cel.Env, error) { return defaultEnv() }
