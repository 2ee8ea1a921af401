using Kapell.Base;
using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Generates the faults between the controllers and the API server.</summary>
internal sealed class FaultSchedule(FakeCluster cluster, Prng random, string[] resources, Action<string> trace)
{
    private bool _isCrashing;

    /// <summary>Begins or ends at most one fault.</summary>
    public void Next()
    {
        if (_isCrashing)
        {
            Restart();
        }

        string resource = resources[random.NextInt(0, resources.Length)];
        int after = random.NextInt(0, 3), times = random.NextInt(1, 4);
        bool IsWrite(string request) =>
            request.Split(' ')[0] is not ("GET" or "WATCH") && request.Split('/').Contains(resource);
        switch (random.NextInt(0, 14))
        {
            case 0 or 1 or 2:
                trace($"fault: the cache of {resource} stands still");
                cluster.Link.Hold(resource);
                break;
            case 3 or 4:
                trace($"the cache of {resource} catches up");
                cluster.Link.Release(resource);
                break;
            case 5:
                trace($"fault: the watches of {resource} break");
                cluster.Link.BreakWatches(resource);
                break;
            case 6 or 7:
                trace($"fault: after {after} writes of {resource}, {times} fail");
                cluster.Link.Faults.Add(new Fault(IsWrite) { Answer = (500, "InternalError") }.After(after).Times(times));
                break;
            case 8 or 9:
                trace($"fault: after {after} writes of {resource}, {times} lose their response");
                cluster.Link.Faults.Add(new Fault(IsWrite) { IsDone = true }.After(after).Times(times));
                break;
            case 10:
                RefuseStatus(resource);
                break;
            case 11:
                trace($"fault: the controllers crash after {times} requests");
                cluster.Link.Faults.Insert(0, new Fault(static _ => true).After(times).Always());
                _isCrashing = true;
                break;
        }
    }

    /// <summary>Makes the statuses of a resource lag until the next rest.</summary>
    public void RefuseStatus(string resource)
    {
        trace($"fault: the status of {resource} is refused");
        bool IsStatusWrite(string request) => request.Split('/') is [.., string plural, _, "status"] && plural == resource;
        cluster.Link.Faults.Add(new Fault(IsStatusWrite) { Answer = (403, "Forbidden") }.Always());
    }

    public void Heal()
    {
        if (_isCrashing)
        {
            Restart();
        }

        cluster.Link.Faults.Clear();
        Array.ForEach(resources, cluster.Link.Release);
    }

    private void Restart()
    {
        trace("the controllers restart");
        _isCrashing = false;
        cluster.Link.Faults.RemoveAt(0);
        cluster.RestartControllers();
    }
}
