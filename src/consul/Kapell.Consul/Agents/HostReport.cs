using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using Kapell.Consul.Text;

namespace Kapell.Consul.Agents;

/// <summary>The answer of <c>/v1/agent/host</c>: those of Consul's fields that .NET knows on every system.</summary>
internal static class HostReport
{
    public static JsonObject Collect(DateTimeOffset now)
    {
        DriveInfo disk = new(Path.GetPathRoot(AppContext.BaseDirectory)!);
        return new JsonObject
        {
            ["Memory"] = new JsonObject { ["total"] = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes },
            ["CPU"] = Json.Array(Enumerable.Range(0, Environment.ProcessorCount).Select(static i => new JsonObject { ["cpu"] = i })),
            ["Host"] = new JsonObject
            {
                ["hostname"] = Environment.MachineName,
                ["platform"] = RuntimeInformation.OSDescription,
                ["kernelVersion"] = Environment.OSVersion.Version.ToString(),
            },
            ["Disk"] = new JsonObject
            {
                ["path"] = disk.Name,
                ["total"] = disk.TotalSize,
                ["free"] = disk.AvailableFreeSpace,
                ["used"] = disk.TotalSize - disk.TotalFreeSpace,
            },
            ["CollectionTime"] = (now - DateTimeOffset.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick,
            ["Errors"] = null,
        };
    }
}
