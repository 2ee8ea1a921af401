using System.Text.Json.Nodes;
using Kapell.ApiServer.Audit;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class BlockingAuditTests
{
    [Fact]
    public async Task A_flood_hides_no_record()
    {
        const int Records = 12_000; // more than the queue of the mode batch holds
        using TestFolder folder = new();
        AuditLog log = new(new AuditLogOptions(folder.PathOf("audit.log"), 0, 0, 0), TimeProvider.System, NullLogger.Instance);
        await Parallel.ForAsync(0, Records, async (i, token) => await log.WriteAsync(new JsonObject { ["auditID"] = $"{i}" }, token));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => log.RunAsync(new CancellationToken(canceled: true)));
        Assert.Equal(Records, File.ReadLines(folder.PathOf("audit.log")).Distinct().Count());
    }
}
