package ui

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/entrypointpb"
	"waypoint/api/usagepb"
)

func TestPlotsShowPeaksLimitsAndGaps(t *testing.T) {
	c := &chart{start: time.Unix(0, 0), span: 5 * time.Minute}
	peak := func(second int64, mebibytes uint64) *usagepb.Peak {
		return &usagepb.Peak{Start: &timestamppb.Timestamp{Seconds: second}, Usage: &entrypointpb.Usage{CpuMillicores: 2, MemoryBytes: mebibytes << 20, MemoryLimitBytes: 200 << 20}}
	}
	history := &usagepb.HistoryResponse{Step: durationpb.New(30 * time.Second), Peaks: []*usagepb.Peak{peak(0, 100), peak(30, 190), peak(150, 50)}}
	c.addPlot(cpuResource(), history)
	c.addPlot(memoryResource(), history)
	cpu, memory := c.Plots[0], c.Plots[1]
	equal(t, cpu.Name+"; "+cpu.Line+"; "+cpu.Limit, "CPU: peak 0.2%; M0.00 98.0H10.00V98.0H20.00M50.00 98.0H60.00; ")
	equal(t, memory.Name, "▲ Memory: peak 190 MiB of 200 MiB, near the limit")
	equal(t, memory.Line, "M0.00 50.0H10.00V5.0H20.00M50.00 75.0H60.00")
	equal(t, memory.Limit, "M0.00 0.0H10.00V0.0H20.00M50.00 0.0H60.00")
	if memory.Y < cpu.Top+cpu.Height || c.Bottom < memory.Top+memory.Height {
		t.Errorf("the plots %+v overlap, or end below %d", c.Plots, c.Bottom)
	}
}
