using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A cgroup with a memory limit. Dispose of its processes first.</summary>
internal sealed class MemoryGroup : IDisposable
{
    private readonly string _folder;

    public MemoryGroup(long bytes)
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        bool isVersion1 = Directory.Exists("/sys/fs/cgroup/memory");
        _folder = $"/sys/fs/cgroup/{(isVersion1 ? "memory/" : "")}memory-test-{Guid.NewGuid():N}";
        Directory.CreateDirectory(_folder);
        File.WriteAllText(Path.Combine(_folder, isVersion1 ? "memory.limit_in_bytes" : "memory.max"), $"{bytes}");
    }

    /// <summary>Starts a program that is in the group from its first instruction, because .NET reads its limit only then.</summary>
    public TestProcess Start(string program, IEnumerable<string> arguments) => TestProcess.Start(
        "/bin/sh", ["-c", "echo 0 >\"$0/cgroup.procs\" && exec \"$@\"", _folder, program, .. arguments], name: Path.GetFileName(program));

    public void Dispose() => Directory.Delete(_folder);
}
