using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>A claim to be reserved for a pod.</summary>
/// <param name="Allocation">The allocation to write; null for a claim that is already allocated.</param>
internal sealed record ClaimWork(KubeObject Claim, JsonElement? Allocation);

/// <summary>The claims of a pod whose node has been selected.</summary>
/// <param name="Extended">The claim to create for extended resources; its draft is one of <paramref name="Claims"/>.</param>
/// <param name="LeftOver">The claims for extended resources that earlier attempts created.</param>
internal sealed record PodDevices(IReadOnlyList<ClaimWork> Claims, ExtendedClaim? Extended, IReadOnlyList<KubeObject> LeftOver);

/// <summary>Persists a pod's device allocations and waits until the devices are ready for the binding. Thread-safe.</summary>
internal sealed class ClaimBinder(DeviceSources from, KubeClient client, TimeSpan bindingTimeout, TimeProvider time)
{
    private readonly ClaimWriter _writer = new(client);
    private readonly ClaimWait _wait = new(from.Claims, bindingTimeout, time);

    // The pods of a gang often share a claim. Writes to one claim are serialized to avoid update conflicts.
    private readonly Lock _gate = new(); // guards the field below
    private readonly Dictionary<string, Task> _lastWrite = new(StringComparer.Ordinal); // by claim UID

    public async Task BindAsync(KubeObject pod, PodDevices work, CancellationToken stopping)
    {
        List<KubeObject> written = [];
        try
        {
            if (work.Extended is not null || work.LeftOver.Count > 0)
            {
                await ExtendedClaim.DeleteAsync(client, pod, work.LeftOver, stopping);
            }

            foreach (ClaimWork item in work.Claims)
            {
                written.Add(await WriteAsync(pod, item, item.Claim == work.Extended?.Draft ? work.Extended : null, stopping));
            }
        }
        finally
        {
            Release(work);
        }

        foreach (KubeObject claim in written)
        {
            if (await _wait.BindingConditionsAsync(claim, stopping) is { } failure)
            {
                await _writer.WithdrawAsync(claim.Key, pod, stopping); // the next attempt allocates anew
                throw new DeviceException(failure);
            }
        }
    }

    /// <summary>Drops the pod's reservations that were not persisted.</summary>
    public void Release(PodDevices work)
    {
        foreach (ClaimWork item in work.Claims.Where(static c => c.Allocation is not null))
        {
            from.Reservations.Remove(item.Claim.Uid);
        }
    }

    private async Task<KubeObject> WriteAsync(KubeObject pod, ClaimWork item, ExtendedClaim? extended, CancellationToken stopping)
    {
        KubeObject claim = item.Claim;
        if (extended is not null)
        {
            claim = await extended.CreateAsync(client, stopping);
            await _wait.CachedAsync(claim, stopping); // ClaimReservations treats an uncached claim as deleted
        }

        JsonObject? allocation = item.Allocation is { } planned ? JsonObject.Create(planned) : null;
        claim = await InTurnAsync(claim, allocation, pod, stopping);
        from.Reservations.Written(item.Claim.Uid, claim);
        if (extended is not null)
        {
            await extended.AnnounceAsync(client, claim.Name, stopping);
        }

        return claim;
    }

    private async Task<KubeObject> InTurnAsync(KubeObject claim, JsonObject? allocation, KubeObject pod, CancellationToken stopping)
    {
        TaskCompletionSource own = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Task before;
        lock (_gate)
        {
            before = _lastWrite.GetValueOrDefault(claim.Uid, Task.CompletedTask);
            _lastWrite[claim.Uid] = own.Task;
        }

        try
        {
            await before;
            return await _writer.WriteAsync(claim, allocation, pod, stopping);
        }
        finally
        {
            lock (_gate)
            {
                if (_lastWrite[claim.Uid] == own.Task)
                {
                    _lastWrite.Remove(claim.Uid);
                }
            }

            own.SetResult();
        }
    }
}
