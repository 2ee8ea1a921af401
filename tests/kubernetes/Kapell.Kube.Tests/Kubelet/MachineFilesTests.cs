using System.Buffers;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests what the kubelet reads from the machine's files: limits, PSI, disk statistics, profiles and ID ranges.</summary>
public sealed class MachineFilesTests
{
    private const string Pressure =
        "some avg10=1.50 avg60=0.25 avg300=0.00 total=3000000\nfull avg10=0.50 avg60=0.00 avg300=0.00 total=500000\n";

    [Fact]
    public void Capacity_is_limited_by_a_cgroup_of_version_2()
    {
        using ScratchFolder folder = new();
        folder.Write("memory.max", "1048576\n");
        folder.Write("cpu.max", "50000 100000\n");
        MachineInfo limited = MachineInfo.Read(folder.Path, folder.Path);
        Assert.Equal((1048576m, 0.5m), (limited.MemoryBytes, limited.Cpus));
        folder.Write("memory.max", "max\n");
        folder.Write("cpu.max", "max 100000\n");
        MachineInfo free = MachineInfo.Read(folder.Path, folder.Path);
        Assert.True(free.MemoryBytes > 1048576 && free.Cpus == Environment.ProcessorCount);
    }

    [Fact]
    public void The_PSI_of_a_cgroup_appears_in_the_summary()
    {
        using ScratchFolder folder = new();
        folder.Write("cgroup.controllers", "");
        folder.Write("pod/io.pressure", Pressure);
        JsonObject entry = [];
        new CgroupUsageReader(folder.Path).Read("/pod")!.Stalls.AddTo(entry, "now");
        Assert.Equal("""{"io":{"time":"now","psi":{"full":{"total":500000000,"avg10":0.5,"avg60":0,"avg300":0},"""
            + """ "some":{"total":3000000000,"avg10":1.5,"avg60":0.25,"avg300":0}}}}""".TrimStart(), entry.ToJsonString());
    }

    [Fact]
    public void The_root_cgroup_has_the_machines_PSI_and_its_mounted_disks_without_blkio_statistics()
    {
        using ScratchFolder folder = new();
        folder.Write("memory/memory.stat", "");
        folder.Write("proc/pressure/cpu", Pressure);
        folder.Write("proc/self/mountinfo", "21 1 254:0 / / rw - ext4 /dev/root rw\n22 21 0:31 / /data rw - btrfs /dev/sdb rw\n");
        folder.Write("proc/diskstats",
            " 254 0 vda 10 1 20 0 30 1 40 0 0 0 0\n 8 16 sdb 1 0 2 0 3 0 4 0 0 0 0\n 7 0 loop0 5 0 5 0 5 0 5 0 0 0 0\n");
        ArrayBufferWriter<byte> buffer = new();
        new CadvisorMetrics(MachineInfo.Read(folder.Path), new CgroupUsageReader(folder.Path, folder["proc"]))
            .Write(new MetricsText(buffer), [], [], PodFixtures.Now);
        string[] lines = Encoding.UTF8.GetString(buffer.WrittenSpan)
            .Replace("container=\"\",id=\"/\",image=\"\",name=\"\",namespace=\"\",pod=\"\"", "ROOT", StringComparison.Ordinal).Split('\n');
        Assert.Equal(
        [
            "container_fs_reads_bytes_total{ROOT,device=\"/dev/vda\"} 10240", "container_fs_reads_total{ROOT,device=\"/dev/vda\"} 10",
            "container_fs_writes_bytes_total{ROOT,device=\"/dev/vda\"} 20480", "container_fs_writes_total{ROOT,device=\"/dev/vda\"} 30",
            "container_pressure_cpu_stalled_seconds_total{ROOT} 0.5", "container_pressure_cpu_waiting_seconds_total{ROOT} 3",
        ], lines.Where(static l => l.Contains("vda", StringComparison.Ordinal)
            || l.StartsWith("container_pressure", StringComparison.Ordinal)));
        Assert.Contains("container_fs_reads_total{ROOT,device=\"/dev/sdb\"} 1", lines);
        Assert.DoesNotContain(lines, static l => l.Contains("loop0", StringComparison.Ordinal));
    }

    [Fact]
    public void A_seccomp_profile_is_taken_from_the_root_dir_if_it_is_there()
    {
        using ScratchFolder folder = new();
        Pod pod = PodFixtures.Simple(extra: ""","securityContext":{"seccompProfile":{"type":"Localhost","localhostProfile":"a.json"}}""");
        string Profile() => SecuritySettings.For(pod, pod.Containers[0], null, "", rootDir: folder.Path).Seccomp.LocalhostRef;
        Assert.Equal("/var/lib/kubelet/seccomp/a.json", Profile());
        Assert.Equal(folder.Write("seccomp/a.json", "{}"), Profile());
    }

    [Fact]
    public void User_namespaces_stay_within_the_kubelets_subordinate_IDs()
    {
        using ScratchFolder folder = new();
        UserNamespaces users = new(new()
        {
            NodeName = "n1", RootDir = folder.Path, PodLogsDir = "", RuntimeEndpoint = "",
            SubordinateUids = folder.Write("subuid", "alice:100000:65536\nkubelet:655360:100000\n"),
        });
        static Pod Own(string uid) => new(KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["uid"] = uid }, ["spec"] = new JsonObject { ["hostUsers"] = false },
        }));
        Assert.Equal(655360u, users.Of(Own("a"))!.Uids[0].HostId);
        Assert.Contains("no range of 65536", Assert.Throws<StartException>(() => users.Of(Own("b"))).Message, StringComparison.Ordinal);
        users.Release("a");
        Assert.Equal(655360u, users.Of(Own("b"))!.Gids[0].HostId);
    }

    [Fact]
    public void A_walk_refuses_folders_that_are_nested_without_end()
    {
        using ScratchFolder folder = new();
        Directory.CreateDirectory(folder[string.Join('/', Enumerable.Repeat("d", 1100))]);
        using OpenFolder open = OpenFolder.Open(folder.Path);
        IOException refusal = Assert.Throws<IOException>(() => open.Walk(static (_, _, _) => { }));
        Assert.Contains("levels deep", refusal.Message, StringComparison.Ordinal);
        open.Delete("d");
    }
}
