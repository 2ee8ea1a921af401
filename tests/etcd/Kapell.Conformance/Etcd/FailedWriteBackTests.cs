using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Runs a store on a thin disk: a loop device on a tmpfs, which is full during one write-back of the kernel.</summary>
[Trait("Members", "own")]
public sealed class FailedWriteBackTests : IDisposable
{
    private readonly TestFolder _folder = new();
    private readonly ByteString _value = StoreClient.Bytes(new string('v', 1_000_000));
    private int _acknowledged;

    [Fact]
    public async Task Each_acknowledged_put_is_readable_after_a_failed_write_back_and_a_reboot()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess && File.Exists("/dev/loop-control"), "needs root and loop devices");
        Programs.Require("mkfs.ext4", "fstrim");
        await ShellAsync("mkdir pool disk; mount -t tmpfs -o size=1100m pool pool");
        try
        {
            await ShellAsync("truncate -s 1g pool/image; mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 pool/image; "
                + "fallocate -l 1g pool/image; mount -o loop pool/image disk");
            await WriteThroughOutageAsync();
            await ShellAsync("umount disk; mount -o loop pool/image disk");
            using StoreClient client = await StartAsync();
            for (int i = 0; i < _acknowledged; i++)
            {
                Assert.True(_value.Equals(Assert.Single((await client.GetAsync($"k{i}")).Kvs).Value), $"k{i} differs");
            }
        }
        finally
        {
            await ShellAsync("if mountpoint -q disk; then umount -l disk; fi; umount -l pool");
        }
    }

    public void Dispose() => _folder.Dispose();

    private async Task WriteThroughOutageAsync()
    {
        using StoreClient client = await StartAsync();
        await PutUntilAsync(client, 4);
        await ShellAsync("sync -f disk");
        await PutUntilAsync(client, 10);
        await ShellAsync("fstrim disk; mount -o remount,size=$(df --output=used -k pool | tail -1 | tr -d ' ')k pool; "
            + "sync -f disk || true; mount -o remount,size=1100m pool");
        try
        {
            // The values are lost only once a checkpoint has replaced their log entries.
            int checkpoints = Checkpoints();
            await PutUntilAsync(client, 90);
            await Wait.UntilAsync(() => Checkpoints() > checkpoints || HasReportedError());
        }
        catch (RpcException)
        {
            await Wait.UntilAsync(HasReportedError, () => client.Process.Said);
        }

        int Checkpoints() => client.Process.Said.AsSpan().Count("saved snapshot");
        bool HasReportedError() => client.Process.Said.Contains("then start again", StringComparison.Ordinal);
    }

    private async Task PutUntilAsync(StoreClient client, int count)
    {
        for (; _acknowledged < count; _acknowledged++)
        {
            await client.PutAsync(new PutRequest { Key = client.Key($"k{_acknowledged}"), Value = _value });
        }
    }

    private async Task<StoreClient> StartAsync() => new(await StoreProcess.StartAsync(
        StoreKind.Kapell, TestContext.Current.CancellationToken, _folder.PathOf("disk/data"), "--values-in-memory-bytes=100000"));

    private Task<string> ShellAsync(string script) => TestProcess.RunAsync("sh", "-ec", $"cd \"$0\"; {script}", _folder.Path);
}
