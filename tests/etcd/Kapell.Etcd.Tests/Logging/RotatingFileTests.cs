using System.IO.Pipes;
using Kapell.Storage.Logs;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Logging;

public sealed class RotatingFileTests
{
    [Fact]
    public void A_failed_rename_is_reported_and_loses_no_line()
    {
        using TestFolder folder = new();
        string path = Path.Combine(folder.Path, "audit.log");
        Directory.CreateDirectory(path + ".1");
        List<Exception> failures = [];
        using RotatingFile file = new(path, LogRotation.KeepingOne(4), new FakeTimeProvider()) { OnRotationFailure = failures.Add };

        file.Write("one\n");
        file.Write("two\n");

        Assert.Equal("one\ntwo\n", File.ReadAllText(path));
        Assert.Single(failures);
    }

    [Fact]
    public void A_pipe_is_written_without_rotation()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "needs Linux");
        using AnonymousPipeServerStream pipe = new(PipeDirection.In);
        using RotatingFile file = new("/proc/self/fd/" + pipe.GetClientHandleAsString(), LogRotation.KeepingOne(4), new FakeTimeProvider());
        pipe.DisposeLocalCopyOfClientHandle();

        file.Write("one\n");
        file.Write("two\n");

        using StreamReader reader = new(pipe);
        Assert.Equal(("one", "two"), (reader.ReadLine(), reader.ReadLine()));
    }
}
