// Records what Go's text/template makes of templates: reads a JSON list of them, and writes each one with its text or error.
//
//	jq '[.[].template]' recorded.json > templates.json
//	go run record.go < templates.json > recorded.json
//
// The data are those that Docker gives to the templates of a service's task.
package main

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"text/template"
)

type Platform struct {
	Architecture string
	OS           string
}

type Context struct {
	Service struct {
		ID     string
		Name   string
		Labels map[string]string
	}
	Node struct {
		ID       string
		Hostname string
		Platform Platform
	}
	Task struct {
		ID   string
		Name string
		Slot string
	}
}

type Result struct {
	Template string `json:"template"`
	Text     string `json:"text,omitempty"`
	Error    string `json:"error,omitempty"`
}

func join(s ...string) string { return strings.Join(s[1:], s[0]) }

func env(name string) (string, error) {
	if name == "none" {
		return "", errors.New("no variable none")
	}
	return "value of " + name, nil
}

func run(text string) (result Result) {
	result.Template = text
	data := &Context{}
	data.Service.ID, data.Service.Name = "s1", "web"
	data.Service.Labels = map[string]string{"tier": "front", "zone": "eu", "empty": ""}
	data.Node.ID, data.Node.Hostname = "n1", "host-1"
	data.Node.Platform = Platform{"x86_64", "linux"}
	data.Task.ID, data.Task.Name, data.Task.Slot = "t1", "web.2.t1", "2"
	functions := template.FuncMap{"join": join, "env": env}
	parsed, err := template.New("expansion").Option("missingkey=error").Funcs(functions).Parse(text)
	if err == nil {
		var output strings.Builder
		err = parsed.Execute(&output, data)
		result.Text = output.String()
	}
	if err != nil {
		result.Text, result.Error = "", err.Error()
	}
	// Docker's package is called template.
	result.Text = strings.ReplaceAll(result.Text, "main.", "template.")
	result.Error = strings.ReplaceAll(result.Error, "main.", "template.")
	return
}

func main() {
	var templates []string
	if err := json.NewDecoder(os.Stdin).Decode(&templates); err != nil {
		panic(err)
	}
	results := make([]Result, len(templates))
	for at, text := range templates {
		results[at] = run(text)
	}
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(results); err != nil {
		panic(err)
	}
}
