using System.Diagnostics.Metrics;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Client;

public sealed class ReconcilerHostTests
{
    [Fact]
    public async Task An_object_that_fails_in_any_way_is_tried_again_while_the_others_go_on()
    {
        FakeTimeProvider time = new();
        using WorkQueue<string> queue = new(time);
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        int counted = 0;
        using MeterListener listener =
            new() { InstrumentPublished = (i,
                l) => { if (i.Meter.Name == Failures.MeterName && i.Name == "kapell.failures") { l.EnableMeasurementEvents(i); } } };
        listener.SetMeasurementEventCallback<long>((_, n, tags, _) => Interlocked.Add(ref counted, tags[0].Value is "picky" ? (int)n : 0));
        listener.Start();
        Picky reconciler = new();
        Task running = new ReconcilerHost<string>(reconciler, queue, NullLogger.Instance).RunAsync(1, stop.Token);
        Exception[] ways = [new OverflowException(), new InvariantBrokenException("broken"), new ArgumentOutOfRangeException(),
            new OperationCanceledException()];
        foreach (Exception way in ways)
        {
            reconciler.Failure = way;
            queue.Add("bad");
            queue.Add("good");
            Assert.Equal("bad", await reconciler.Seen.Reader.ReadAsync(stop.Token));
            Assert.Equal("good", await reconciler.Seen.Reader.ReadAsync(stop.Token));
        }

        reconciler.Failure = null;
        time.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal("bad", await reconciler.Seen.Reader.ReadAsync(stop.Token));
        Assert.Equal(ways.Length, Volatile.Read(ref counted));
        await stop.CancelAsync();
        await running;
    }

    [Theory]
    [InlineData(404, "NotFound")]
    [InlineData(409, "AlreadyExists")]
    public async Task An_error_of_a_stale_cache_is_reported_only_when_it_lasts(int code, string reason)
    {
        FakeTimeProvider time = new();
        using WorkQueue<string> queue = new(time);
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        Picky reconciler = new()
        {
            Name = "stale", Failure = new StatusException(new Status { Code = code, Reason = reason, Message = reason }),
        };
        Warnings log = new();
        Task running = new ReconcilerHost<string>(reconciler, queue, log).RunAsync(1, stop.Token);
        List<int> warnings = [];
        for (int attempt = 0; attempt < 4; attempt++)
        {
            queue.Add("bad");
            queue.Add("good"); // the only worker takes it after it has handled the failure
            await reconciler.Seen.Reader.ReadAsync(stop.Token);
            await reconciler.Seen.Reader.ReadAsync(stop.Token);
            warnings.Add(log.Count);
        }

        Assert.Equal([0, 0, 0, 1], warnings);
        await stop.CancelAsync();
        await running;
    }

    private sealed class Warnings : ILogger
    {
        public int Count { get; private set; }

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => Count++;
    }

    private sealed class Picky : IReconciler<string>
    {
        public System.Threading.Channels.Channel<string> Seen { get; } = System.Threading.Channels.Channel.CreateUnbounded<string>();

        public Exception? Failure { get; set; }

        public string Name { get; init; } = "picky";

        public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
        {
            await Seen.Writer.WriteAsync(key, cancellation);
            return key == "bad" && Failure is { } e ? throw e : ReconcileResult.Done;
        }
    }
}
