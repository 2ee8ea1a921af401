using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>
/// Allocates devices on one node for several claims together. The search backtracks, so it finds a solution if there is one. The
/// subrequests of <c>firstAvailable</c> are tried in order.
/// </summary>
/// <remarks>Kubernetes: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/stable/allocator_stable.go</remarks>
/// <param name="taken">The devices allocated to other claims.</param>
/// <param name="late">Returns true once the search has timed out.</param>
internal sealed class DeviceAllocator(DevicePools pools, DeviceUsage taken, DeviceSelectors selectors, Func<bool> late)
{
    private const int ResultsMax = 32;
    private readonly Dictionary<DeviceRequest, Device[]> _matching = new(ReferenceEqualityComparer.Instance);
    private readonly List<(KubeObject Claim, IReadOnlyList<DeviceRequest> Choices)> _requests = [];
    private readonly List<DeviceResult> _results = [];

    /// <returns>The devices in the order of the requests; null if the node has too few.</returns>
    /// <exception cref="DeviceException">The claims cannot be allocated, or the search timed out.</exception>
    public IReadOnlyList<DeviceResult>? Find(IReadOnlyList<(KubeObject Claim, IReadOnlyList<IReadOnlyList<DeviceRequest>> Requests)> claims)
    {
        _requests.AddRange(claims.SelectMany(static c => c.Requests.Select(r => (c.Claim, r))));
        return Serve(0) ? [.. _results] : null;
    }

    private bool Serve(int request)
    {
        if (request == _requests.Count)
        {
            return true;
        }

        (KubeObject claim, IReadOnlyList<DeviceRequest> choices) = _requests[request];
        foreach (DeviceRequest choice in choices)
        {
            Device[] matching = Matching(claim, choice);
            if (choice.WantsAll && pools.Unfinished.Count > 0)
            {
                throw new DeviceException(
                    $"claim {claim.Key}, request {choice.Name}: asks for all devices, but resource pool {pools.Unfinished[0]} is currently "
                        + $"being updated");
            }

            int count = choice.WantsAll ? matching.Length : choice.Count;
            if (count > 0 && matching.Length >= count && Take(request, choice, matching, 0, count))
            {
                return true;
            }
        }

        return false;
    }

    private bool Take(int request, DeviceRequest choice, Device[] matching, int from, int left)
    {
        if (left == 0)
        {
            return Serve(request + 1);
        }

        if (!RuntimeHelpers.TryEnsureSufficientExecutionStack())
        {
            throw new DeviceException("the pod's claims ask for too many devices at once");
        }

        if (late())
        {
            throw new DeviceException("the search for devices took longer than the filterTimeout of DynamicResources");
        }

        KubeObject claim = _requests[request].Claim;
        for (int i = from; i <= matching.Length - left; i++)
        {
            Device device = matching[i];
            DeviceResult result = new(claim, choice, device,
                device.IsShared && !choice.IsAdmin ? DeviceCapacity.Consumed(device, choice) : null);
            if (IsFree(result) && _results.Count(r => r.Claim == claim) < ResultsMax && Agrees(claim, choice, device))
            {
                _results.Add(result);
                if (Take(request, choice, matching, i + 1, left - 1))
                {
                    return true;
                }

                _results.RemoveAt(_results.Count - 1);
            }

            if (choice.WantsAll)
            {
                return false; // allocationMode All fails if any matching device is unavailable
            }
        }

        return false;
    }

    /// <summary>
    /// True if the device, or the share of it, is still available, given the other claims' allocations and the results so far.
    /// </summary>
    private bool IsFree(DeviceResult wanted)
    {
        DeviceId id = wanted.Device.Id;
        if (wanted.Share is null && _results.Exists(r => r.Device.Id == id && r.Claim == wanted.Claim))
        {
            return false;
        }

        if (wanted.Request.IsAdmin)
        {
            return true; // admin access ignores other claims, and consumes no capacity
        }

        if (wanted.Share is null ? IsUsed(id) : taken.IsExclusive(id) || !wanted.Share.All(s => HasRoom(wanted.Device, s.Key, s.Value)))
        {
            return false;
        }

        return IsUsed(id) || pools.HasCountersFor(wanted.Device, IsUsed); // a shared device consumes its counters once
    }

    private bool IsUsed(DeviceId id) => taken.IsUsed(id) || _results.Exists(r => r.Device.Id == id && !r.Request.IsAdmin);

    private bool HasRoom(Device device, string capacity, Quantity amount) =>
        _results.Where(r => r.Device.Id == device.Id && r.Share is not null)
            .Aggregate(taken.Consumed(device.Id, capacity).Add(amount), (sum, r) => sum.Add(r.Share![capacity]))
        <= DeviceCapacity.Read(device.Body.Get("capacity", capacity).Get("value"));

    private Device[] Matching(KubeObject claim, DeviceRequest choice)
    {
        if (!_matching.TryGetValue(choice, out Device[]? devices))
        {
            string whose = $"claim {claim.Key}, request {choice.Name}";
            devices = [.. pools.Devices.Where(
                d => choice.Bears(d) && selectors.Match(choice.Class.Spec, d, $"class {choice.Class.Name}")
                    && selectors.Match(choice.Body, d, whose) && DeviceCapacity.Consumed(d, choice) is not null)];
            _matching.Add(choice, devices);
        }

        return devices;
    }

    /// <summary>Checks the claim's matchAttribute and distinctAttribute constraints against the devices chosen so far.</summary>
    private bool Agrees(KubeObject claim, DeviceRequest choice, Device device)
    {
        foreach (JsonElement rule in claim.Spec.Get("devices").Items("constraints").Where(choice.IsAmong))
        {
            bool same = rule.Has("matchAttribute");
            string name = rule.Text(same ? "matchAttribute" : "distinctAttribute");
            object? value = device.Attribute(name);
            if (value is null || _results.Any(
                r => r.Claim == claim && r.Request.IsAmong(rule) && value.Equals(r.Device.Attribute(name)) != same))
            {
                return false;
            }
        }

        return true;
    }
}

/// <summary>A device allocated for one request of a claim.</summary>
/// <param name="Share">The consumed amount of each capacity of a shared device; null if the request gets the whole device.</param>
internal sealed record DeviceResult(KubeObject Claim, DeviceRequest Request, Device Device, IReadOnlyDictionary<string, Quantity>? Share);
