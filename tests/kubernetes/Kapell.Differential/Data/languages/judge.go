// Command judge prints what Go's standard library makes of generated input.
//
//	judge FORMAT FILE   FILE is a JSON list of argument lists. Prints a JSON list with one result for each: a text, or "error".
package main

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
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
	"probe": probe,
}

// probe sends a GET with the client settings of Kubernetes' prober. The arguments are the scheme, HOST:PORT, and headers' names and values.
func probe(path string, arguments []string) (any, error) {
	target, err := url.Parse(path)
	if err != nil {
		target = &url.URL{Path: path}
	}
	target.Scheme, target.Host = arguments[0], arguments[1]
	request, err := http.NewRequest("GET", target.String(), nil)
	if err != nil {
		return nil, err
	}
	for pairs := arguments[2:]; len(pairs) > 0; pairs = pairs[2:] {
		request.Header.Add(pairs[0], pairs[1])
	}
	if request.Header["Accept"] == nil {
		request.Header.Set("Accept", "*/*")
	} else if request.Header.Get("Accept") == "" {
		request.Header.Del("Accept")
	}
	request.Host = request.Header.Get("Host")
	client := http.Client{
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
		CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
			switch {
			case next.URL.Hostname() != target.Hostname():
				return http.ErrUseLastResponse
			case len(earlier) == 10:
				return fmt.Errorf("too many redirects")
			}
			return nil
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return "failure", nil
	}
	defer response.Body.Close()
	if _, err := io.ReadAll(io.LimitReader(response.Body, 10<<10)); err != nil {
		return "unknown", nil
	}
	if verdict, passes := map[int]string{2: "success", 3: "warning"}[response.StatusCode/100]; passes {
		return verdict, nil
	}
	return "failure", nil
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
