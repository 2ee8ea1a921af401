// Command judge prints what Go's standard library makes of generated input.
//
//	judge FORMAT FILE   FILE is a JSON list of argument lists. Prints a JSON list with one result for each: a text, or "error".
package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"time"
)

var formats = map[string]func(text string, more []string) (any, error){
	"pattern": func(text string, samples []string) (any, error) {
		pattern, err := regexp.Compile(text)
		if err != nil {
			return nil, err
		}
		matches := ""
		for _, sample := range samples {
			if pattern.MatchString(sample) {
				matches += strconv.Quote(sample)
			}
		}
		return matches, nil
	},
	"groups": func(text string, samples []string) (any, error) {
		pattern, err := regexp.Compile(text)
		if err != nil {
			return nil, err
		}
		groups := ""
		for _, sample := range samples {
			groups += fmt.Sprintf("%q", pattern.FindStringSubmatch(sample))
		}
		return groups, nil
	},
	"duration": func(text string, _ []string) (any, error) {
		duration, err := time.ParseDuration(text)
		return duration.Round(100 * time.Nanosecond), err // the resolution of a TimeSpan
	},
	"time": func(text string, _ []string) (any, error) {
		parsed, err := time.Parse(time.RFC3339, text)
		return parsed.UTC().Format("2006-01-02T15:04:05.000000Z"), err
	},
	"signed":   func(text string, _ []string) (any, error) { return strconv.ParseInt(text, 0, 64) },
	"unsigned": func(text string, _ []string) (any, error) { return strconv.ParseUint(text, 0, 64) },
	"quote":    func(text string, _ []string) (any, error) { return strconv.Quote(text), nil },
	"base64": func(text string, _ []string) (any, error) {
		bytes, err := base64.StdEncoding.DecodeString(text)
		return base64.StdEncoding.EncodeToString(bytes), err
	},
	"json": func(text string, _ []string) (any, error) {
		return "valid", json.Unmarshal([]byte(text), new(json.RawMessage))
	},
	"url": func(text string, _ []string) (any, error) {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		return fmt.Sprintf("%q", []string{u.Scheme, u.Opaque, u.Hostname(), u.Port(), u.Path, u.EscapedPath(), u.RawQuery, u.Fragment}), nil
	},
	"uri": func(text string, _ []string) (any, error) {
		_, err := url.ParseRequestURI(text)
		return "valid", err
	},
	"ipv6": func(text string, _ []string) (any, error) {
		_, err := netip.ParseAddr(text)
		return "valid", err
	},
	"mac": func(text string, _ []string) (any, error) {
		_, err := net.ParseMAC(text)
		return "valid", err
	},
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	file, err := os.ReadFile(os.Args[2])
	must(err)
	var cases [][]string
	must(json.Unmarshal(file, &cases))
	results := []string{}
	for _, arguments := range cases {
		result, err := formats[os.Args[1]](arguments[0], arguments[1:])
		if err != nil {
			result = "error"
		}
		results = append(results, fmt.Sprint(result))
	}
	must(json.NewEncoder(os.Stdout).Encode(results))
}
