package export

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Error is a mistake in an export.
type Error struct {
	Line int
	Key  string // of the entry, if it is known
	Err  error
}

func (e *Error) Error() string {
	if e.Key == "" {
		return fmt.Sprintf("line %d: %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d, key %.100q: %v", e.Line, e.Key, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Parse returns the entries of an export with their Key, Value, Flags and Protected. A protected key
// without a value is Deleted. It accepts only what can be imported without loss. The text comes from
// package textfile. The error is an *Error.
func Parse(text []byte) ([]api.Entry, error) { return ParseWithin(text, Room{}) }

// Room is what a store can hold.
type Room struct {
	Bytes int64 // 0 means any amount
	// OnlyKeys does not count the values, because the import may leave some of them out.
	OnlyKeys bool
}

// ParseWithin is Parse, but stops at the first entry that exceeds the room. So its memory is limited
// by the size of the store, and not by that of the text.
func ParseWithin(text []byte, room Room) ([]api.Entry, error) {
	if depthErr := jsontext.CheckDepth(text); depthErr != nil {
		return nil, &Error{Line: depthErr.Line, Err: errors.New(depthErr.Cause)}
	}

	p := parser{text: text, dec: json.NewDecoder(bytes.NewReader(text)), seen: map[string]int{}, room: room}
	entries, err := p.list()
	if err == nil {
		return entries, nil
	}

	// Reword the errors of the JSON decoder: either the text is invalid, or it was cut.
	_, isSyntaxErr := errors.AsType[*json.SyntaxError](err)
	if isSyntaxErr && !endsEarly(text) {
		if syntaxErr := jsontext.CheckSyntax(text); syntaxErr != nil {
			return nil, &Error{Line: syntaxErr.Line, Key: p.key, Err: errors.New("invalid JSON: " + syntaxErr.Cause)}
		}
		err = fmt.Errorf("invalid JSON: %w", err)
	} else if isSyntaxErr || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		p.at = len(bytes.TrimRight(text, space))
		err = errors.New("the export is incomplete: it ends before its closing ]")
	}
	return nil, &Error{Line: lineAt(text, p.at), Key: p.key, Err: err}
}

// endsEarly reports whether a text is only the start of a JSON value. Between two tokens, encoding/json reports
// that as a syntax error.
func endsEarly(text []byte) bool {
	return errors.Is(json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}

const space = " \t\r\n"

func lineAt(text []byte, offset int) int {
	text = text[:min(max(offset, 0), len(text))]
	return 1 + bytes.Count(text, []byte("\n"))
}

// parser reads an export token by token, so that an error can name its line and its key.
type parser struct {
	text []byte
	dec  *json.Decoder
	seen map[string]int // offsets of the keys
	at   int            // offset for an error
	key  string         // for an error

	room Room
	need int64 // bytes that the entries so far take in a store
}

// count adds an entry to the need, and fails if that exceeds the room.
func (p *parser) count(e api.Entry) error {
	if p.room.Bytes == 0 || e.Deleted { // the mark of a protected key has another budget
		return nil
	}
	if p.room.OnlyKeys {
		e.Value = nil
	}
	p.need += int64(kv.Size(e.Key, e.Value))
	if p.need <= p.room.Bytes {
		return nil
	}

	const mib = 1 << 20
	estimate := float64(p.need) * float64(len(p.text)) / float64(p.dec.InputOffset())
	return fmt.Errorf("the entries up to here exceed the %d MiB of the store; raise kv_limit on all agents: "+
		"at this rate, the whole input needs about %.0f MiB", p.room.Bytes/mib, math.Ceil(estimate/mib))
}

// token reads the next token, and points errors at it.
func (p *parser) token() (json.Token, error) {
	p.at = len(p.text) - len(bytes.TrimLeft(p.text[p.dec.InputOffset():], space+","))
	return p.dec.Token()
}

// list reads the whole export: one JSON array of entries, and nothing after it.
func (p *parser) list() ([]api.Entry, error) {
	if len(bytes.TrimLeft(p.text, space)) == 0 {
		return nil, errors.New("the input is empty; an export without entries is []")
	}
	if t, err := p.token(); err != nil || t != json.Delim('[') {
		return nil, errors.New("the input is not the output of 'kv export', which begins with [; " +
			"for a backup, use '" + suggest.Command("gossip restore") + "'")
	}

	var entries []api.Entry
	for p.dec.More() {
		e, err := p.entry()
		if err == nil {
			err = p.count(e)
		}
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
		p.key = ""
	}
	if _, err := p.token(); err != nil { // the closing ]
		return nil, err
	}

	if rest := bytes.TrimLeft(p.text[p.dec.InputOffset():], space); len(rest) > 0 {
		p.at = len(p.text) - len(rest)
		return nil, errors.New("there is more text after the end of the export; import each export by itself")
	}
	return entries, nil
}

// A field is a member of an object.
type field struct {
	name  string
	value json.RawMessage
	at    int
}

// maxFields bounds the memory for a wrong object.
const maxFields = 32

// object reads the fields of an entry, up to maxFields, without checking them. The checks come
// later because their errors should name the key, which can be the last field. After a success,
// p.at is the start of the object.
func (p *parser) object() (fields []field, err error) {
	t, err := p.token()
	if err != nil {
		return nil, err
	}
	if t != json.Delim('{') {
		return nil, errors.New(`want an object with "key" and "value"`)
	}

	start := p.at
	for p.dec.More() {
		if t, err = p.token(); err != nil {
			return nil, err
		}
		f := field{at: p.at}
		f.name, _ = t.(string)
		if err := p.dec.Decode(&f.value); err != nil {
			return nil, err
		}
		if strings.EqualFold(f.name, "key") {
			p.key, _ = unquote(f.value)
		}
		if len(fields) < maxFields {
			fields = append(fields, f)
		}
	}

	_, err = p.token() // the closing }
	p.at = start
	return fields, err
}

// entry reads and checks one entry. The names of its fields may be in any case.
func (p *parser) entry() (e api.Entry, err error) {
	fields, err := p.object()
	if err != nil {
		return e, err
	}

	start := p.at // p.at is the offset in the text that an error is reported for
	has := map[string]bool{}
	for _, f := range fields {
		name := strings.ToLower(f.name)
		p.at = f.at
		if has[name] {
			return e, fmt.Errorf("the field %q appears twice", f.name)
		}
		has[name] = true
		if err := p.set(&e, name, f); err != nil {
			return e, err
		}
	}

	p.at = start
	for _, name := range []string{"key", "value"} {
		if !has[name] {
			return e, fmt.Errorf("the field %q is missing", name)
		}
	}

	// A key that is protected but has no value is exported as a mark: the key kv.ProtectPrefix + KEY.
	if key, isMark := kv.Marked(e.Key); isMark {
		if len(e.Value) > 0 || e.Flags != 0 {
			return e, errors.New("the mark of a protected key has no value and no flags")
		}
		e = api.Entry{Key: key, Protected: true, Deleted: true}
	}
	if e.Protected {
		return e, kv.CheckProtectable(e.Key)
	}
	return e, nil
}

// set checks the value of a field and stores it in e. name is the name of the field in lower case.
func (p *parser) set(e *api.Entry, name string, f field) (err error) {
	switch name {
	case "key":
		e.Key, err = p.checkKey(f.value)
	case "value":
		e.Value, err = decodeValue(f.value)
	case "flags":
		e.Flags, err = strconv.ParseUint(string(f.value), 10, 64)
		if err != nil && string(f.value) != "null" {
			return fmt.Errorf("the flags must be a whole number from 0 to 2^64-1, not %.40q", f.value)
		}
		return nil
	case "protected":
		if json.Unmarshal(f.value, &e.Protected) != nil {
			return fmt.Errorf(`the field "protected" must be true or false, not %.40q`, f.value)
		}
	case "namespace", "partition": // Consul Enterprise
		text, ok := unquote(f.value)
		isDefault := text == "" || text == "default"
		if !ok || !isDefault {
			return fmt.Errorf("the store has only the default %s; remove the field to import the entry there", name)
		}
	case "size", "version", "created_version", "previous_version", "time", "written_by", "rollout":
		// 'kv ls -format json' prints these fields. An import does not use them.
	case "createindex", "modifyindex", "lockindex", "session":
		// Consul's /v1/kv/?recurse has these. The store has its own versions, and no locks.
	default:
		return fmt.Errorf(`unknown field %.40q; the fields are "key", "flags", "value" and "protected"`, f.name)
	}
	return err
}

// checkKey decodes a key, and checks that it can be imported and has not appeared before.
func (p *parser) checkKey(raw json.RawMessage) (string, error) {
	key, ok := unquote(raw)
	first, twice := p.seen[key]
	switch {
	case !ok:
		return "", errors.New("the key must be a string")
	case !utf8.Valid(raw) || hasLoneSurrogate(raw): // the decoder replaces these silently
		return "", errors.New("the key is not valid Unicode; save the file as UTF-8")
	case !kv.Imported(key):
		return "", errors.New("keys that begin with _ are reserved for the agent")
	case twice:
		return "", fmt.Errorf("the key is already in line %d", lineAt(p.text, first))
	}
	p.seen[key] = p.at
	return key, kv.CheckKey(key)
}

func unquote(raw json.RawMessage) (text string, ok bool) {
	if raw[0] != '"' {
		return "", false
	}
	err := json.Unmarshal(raw, &text)
	return text, err == nil
}

// decodeValue accepts null, which earlier versions wrote for an empty value.
func decodeValue(raw json.RawMessage) ([]byte, error) {
	text, ok := unquote(raw)
	if !ok && string(raw) != "null" {
		return nil, errors.New("the value must be a string in base64")
	}
	value, err := base64.StdEncoding.DecodeString(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the value must be in base64: %w", err)
	case len(value) > kv.MaxValue:
		return nil, kv.ErrValueSize
	}
	return value, nil
}

// hasLoneSurrogate reports whether a valid JSON string has half of an escaped UTF-16 pair.
func hasLoneSurrogate(quoted []byte) bool {
	afterFirstHalf := false // the last character was a first half
	for i := 0; i < len(quoted); i++ {
		var unit uint64
		if quoted[i] == '\\' {
			i++
			if quoted[i] == 'u' {
				unit, _ = strconv.ParseUint(string(quoted[i+1:i+5]), 16, 16)
				i += 4
			}
		}
		isSecondHalf := unit&0xFC00 == 0xDC00
		if afterFirstHalf != isSecondHalf {
			return true
		}
		afterFirstHalf = unit&0xFC00 == 0xD800
	}
	return false
}
