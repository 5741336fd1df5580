package main

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/httpapi"
)

const (
	topMaxKeys      = 200 // keys to request: more than a terminal has rows
	topChartSamples = 120 // grant rates kept for the chart
)

// topSample is the data of one top frame.
type topSample struct {
	takenAt    time.Time
	node       httpapi.Node // the node that the counters come from
	draining   bool         // that node is stopping, but still active
	cluster    httpapi.Cluster
	keys       []httpapi.Item
	totalKeys  int
	rates      *topRates // nil without an earlier sample of the same node
	grantRates []float64 // grants per second in recent samples, newest last
}

// topRates are replies per second, by outcome.
type topRates struct{ granted, released, notGranted, lost float64 }

// topSampler fetches samples from the cluster and remembers the last one to compute rates.
type topSampler struct {
	client     *httpapi.Client
	prefix     string
	lastSample *topSample
}

func (sampler *topSampler) takeSample(ctx context.Context, sort string) (*topSample, error) {
	at, err := sampler.client.Locate(ctx)
	if err != nil {
		return nil, err
	}
	s := &topSample{cluster: at.View, draining: at.Role == "stopping" && at.IsActive()}
	if err := sampler.client.GetFrom(ctx, at, "/v1/node", &s.node); err != nil {
		return nil, err
	}
	s.takenAt = time.Now()
	query := url.Values{"sort": {strings.ReplaceAll(sort, "-", "_")}, "order": {defaultSortOrder[sort]}, "limit": {strconv.Itoa(topMaxKeys)}}
	if sampler.prefix != "" {
		query.Set("prefix", sampler.prefix)
	}
	var page keyPage[httpapi.Item]
	if err := sampler.client.Get(ctx, "/v1/locks", query, &page); err != nil {
		return nil, err
	}
	s.keys, s.totalKeys = page.Items, page.Total
	s.computeRates(sampler.lastSample)
	sampler.lastSample = s
	return s, nil
}

// computeRates computes the rates since the previous sample, if that came from the same node.
func (s *topSample) computeRates(last *topSample) {
	if last == nil {
		return
	}
	s.grantRates = last.grantRates
	if last.node.Name != s.node.Name {
		return
	}
	seconds := s.takenAt.Sub(last.takenAt).Seconds()
	rate := func(outcome string) float64 {
		return max(float64(s.node.Replies[outcome])-float64(last.node.Replies[outcome]), 0) / seconds
	}
	s.rates = &topRates{rate("granted"), rate("released"), rate("not-granted"), rate("lost")}
	s.grantRates = append(slices.Clone(last.grantRates), s.rates.granted)
	s.grantRates = s.grantRates[max(len(s.grantRates)-topChartSamples, 0):]
}
