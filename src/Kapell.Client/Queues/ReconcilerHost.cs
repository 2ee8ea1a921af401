using System.Text.Json;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Queues;

/// <summary>What a reconciler asks for after a success.</summary>
public readonly record struct ReconcileResult(TimeSpan? RequeueAfter)
{
    /// <summary>The object needs no further call until it changes.</summary>
    public static readonly ReconcileResult Done = new(null);

    /// <summary>Asks for another call after this time, also if nothing changes.</summary>
    public static ReconcileResult After(TimeSpan wait) => new(wait);
}

/// <summary>
/// Makes the world match what one key asks for. Gets only the key: what happened must not matter, only what is (level-triggered).
/// Called for one key by one worker at a time. Throwing means: try again later, with growing waits. No exception stops the worker.
/// </summary>
public interface IReconciler<TKey>
    where TKey : notnull
{
    /// <summary>The reconciler's name in logs and metrics.</summary>
    string Name { get; }

    /// <summary>Makes the cluster match the object with this key, which may no longer exist.</summary>
    Task<ReconcileResult> ReconcileAsync(TKey key, CancellationToken cancellation);
}

/// <summary>Feeds one reconciler from one queue with N workers.</summary>
public sealed class ReconcilerHost<TKey>(IReconciler<TKey> reconciler, WorkQueue<TKey> queue, ILogger log)
    where TKey : notnull
{
    /// <summary>Runs until cancelled; work in hand is cancelled too.</summary>
    public async Task RunAsync(int workers, CancellationToken cancellation)
    {
        queue.Publish(reconciler.Name);
        Task[] all = new Task[workers];
        for (int i = 0; i < workers; i++)
        {
            all[i] = WorkAsync(cancellation);
        }

        await Task.WhenAll(all);
    }

    private async Task WorkAsync(CancellationToken cancellation)
    {
        await Task.Yield();
        while (!cancellation.IsCancellationRequested)
        {
            bool ok;
            TKey key;
            try
            {
                (ok, key) = await queue.GetAsync(cancellation);
            }
            catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
            {
                return;
            }

            if (!ok)
            {
                return;
            }

            await OneAsync(key, cancellation);
        }
    }

    private async Task OneAsync(TKey key, CancellationToken cancellation)
    {
        long began = queue.Time.GetTimestamp();
        bool again = true;
        try
        {
            ReconcileResult result = await reconciler.ReconcileAsync(key, cancellation);
            queue.Forget(key);
            again = false;
            if (result.RequeueAfter is { } wait)
            {
                queue.AddAfter(key, wait);
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // Stopping: the next leader starts from what is there.
        }
        catch (StatusException e) when (e.IsConflict)
        {
            Log.ReconcileConflict(log, reconciler.Name, key.ToString() ?? "");
            queue.AddRateLimited(key);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException or JsonException)
        {
            Failures.Count(reconciler.Name);
            Log.ReconcileFailed(log, reconciler.Name, key.ToString() ?? "", queue.Failures(key) + 1, e.Message);
            queue.AddRateLimited(key);
        }
        catch (Exception e)
        {
            // Whatever it is, it is about this one object. The others go on.
            Failures.Count(reconciler.Name);
            Log.ReconcileBroke(log, e, reconciler.Name, key.ToString() ?? "", queue.Failures(key) + 1);
            queue.AddRateLimited(key);
        }
        finally
        {
            queue.Done(key);
            ClientMeters.Worked(reconciler.Name, queue.Time.GetElapsedTime(began), again);
        }
    }
}
