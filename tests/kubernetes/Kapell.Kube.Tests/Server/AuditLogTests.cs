using System.Diagnostics.Metrics;
using System.IO.Compression;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Audit;
using Kapell.Client;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests rotation of the audit log, and its behavior when the disk is too slow.</summary>
public sealed class AuditLogTests : IDisposable
{
    private const int Megabyte = 1 << 20;
    private const string Rotated = "audit-2026-01-05T03-04-05.000.log";
    private const string Older = "audit-2026-01-03T03-04-05.000.log", Old = "audit-2026-01-04T03-04-05.000.log";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-audit");
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 1, 5, 3, 4, 5, TimeSpan.Zero));
    private readonly LogLines _log = new();

    private string Current => Path.Combine(_folder.FullName, "audit.log");

    public void Dispose()
    {
        _log.Dispose();
        _folder.Delete(recursive: true);
    }

    /// <summary><see cref="Older"/> is two days old, and <see cref="Old"/> one day. Files without a timestamp are not backups.</summary>
    [Theory]
    [InlineData(0, 0, Older + " " + Old + " " + Rotated)]
    [InlineData(2, 0, Old + " " + Rotated)]
    [InlineData(1, 0, Rotated)]
    [InlineData(0, 1, Old + " " + Rotated)]
    [InlineData(0, 2, Older + " " + Old + " " + Rotated)]
    public async Task A_full_file_is_rotated_and_old_ones_are_deleted(int files, int days, string kept)
    {
        foreach ((string name, int age) in ((string, int)[])[(Older, 2), (Old, 1), ("audit-notes.log", 9), ("other.log", 9)])
        {
            string path = Path.Combine(_folder.FullName, name);
            await File.WriteAllTextAsync(path, "", CancellationToken.None);
            File.SetLastWriteTimeUtc(path, _time.GetUtcNow().AddDays(-age).UtcDateTime);
        }

        using CancellationTokenSource stop = new();
        AuditLog log = new(new AuditLogOptions(Current, 1, files, days), _time, _log);
        Task running = Task.Run(() => log.RunAsync(stop.Token), CancellationToken.None);
        await log.WriteAsync(new JsonObject { ["a"] = new string('a', Megabyte - "{'a':''}\n".Length) }, stop.Token);
        WaitFor(Current, Megabyte);
        await log.WriteAsync([], stop.Token);
        WaitFor(Path.Combine(_folder.FullName, Rotated), Megabyte);
        WaitFor(Current, "{}\n".Length);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        Assert.Equal(kept + " audit-notes.log audit.log other.log", Names());
    }

    [Fact]
    public async Task A_full_file_is_compressed_and_counts_among_the_old_ones()
    {
        await File.WriteAllTextAsync(Path.Combine(_folder.FullName, Older + ".gz"), "", CancellationToken.None);
        using CancellationTokenSource stop = new();
        AuditLog log = new(new AuditLogOptions(Current, 1, 1, 0) { Form = new(Compresses: true) }, _time, _log);
        Task running = Task.Run(() => log.RunAsync(stop.Token), CancellationToken.None);
        await log.WriteAsync(new JsonObject { ["a"] = new string('a', Megabyte) }, stop.Token);
        await log.WriteAsync([], stop.Token);
        Wait.Until(() => Names() == Rotated + ".gz audit.log" || running.IsCompleted);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        using StreamReader plain = new(
            new GZipStream(File.OpenRead(Path.Combine(_folder.FullName, Rotated + ".gz")), CompressionMode.Decompress));
        Assert.Equal(Megabyte + "{'a':''}\n".Length, (await plain.ReadToEndAsync(CancellationToken.None)).Length);
    }

    [Fact]
    public void The_legacy_form_is_one_line_of_pairs()
    {
        JsonObject record = JsonNode.Parse("""
            {"auditID":"1","stage":"ResponseComplete","requestURI":"/api","verb":"get","user":{"username":"u","groups":["a","b"]},
             "sourceIPs":["192.0.2.1"],"userAgent":"x","responseStatus":{"code":200},"requestReceivedTimestamp":"T"}
            """)!.AsObject();
        Assert.Equal("""T AUDIT: id="1" stage="ResponseComplete" ip="192.0.2.1" method="get" user="u" groups="\"a\",\"b\"" as="<self>" """
            + "asgroups=\"<lookup>\" user-agent=\"x\" namespace=\"<none>\" uri=\"/api\" response=\"200\"",
            Encoding.UTF8.GetString(AuditLine.Of(record, new(IsLegacy: true))!));
    }

    [Fact]
    public async Task Records_beyond_ten_thousand_are_counted_as_lost()
    {
        long lost = 0;
        int thread = Environment.CurrentManagedThreadId;
        using MeterListener listener = new();
        listener.InstrumentPublished = static (instrument, l) =>
        {
            if (instrument.Meter.Name == Failures.MeterName && instrument.Name == "kapell.failures")
            {
                l.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<long>((_, count, tags, _) =>
            lost += Environment.CurrentManagedThreadId == thread && tags[0].Value is "audit" ? count : 0);
        listener.Start();
        AuditLog log = new(new AuditLogOptions(Current, 0, 0, 0) { Form = new(IsBatched: true) },
            _time, _log);
        for (int i = 0; i < 10_002; i++)
        {
            Assert.True(await log.WriteAsync([], CancellationToken.None));
        }

        Assert.Equal(2, lost);
    }

    private string Names() => string.Join(' ', _folder.GetFiles().Select(static f => f.Name).Order(StringComparer.Ordinal));

    private static void WaitFor(string path, long bytes) =>
        Wait.Until(() => new FileInfo(path) is { Exists: true } file && file.Length == bytes, what: $"{bytes} bytes in {path}");
}
