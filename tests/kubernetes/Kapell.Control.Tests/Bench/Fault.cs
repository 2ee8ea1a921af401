namespace Kapell.Control.Tests.Bench;

/// <summary>A fault injected into those requests of the code under test that match by method and path.</summary>
/// <param name="matches">The predicate, which gets <c>METHOD /path</c> without the query.</param>
internal sealed class Fault(Func<string, bool> matches)
{
    private int _skip;
    private int _left = 1;

    /// <summary>The HTTP code and Status reason that replace the real response. Code 0 breaks the connection.</summary>
    public (int Code, string Reason) Answer { get; init; }

    /// <summary>A response body that stands in for a server that the cluster lacks, such as metrics-server.</summary>
    public Func<string>? Document { get; init; }

    /// <summary>True if the server executes the request and only the response is lost.</summary>
    public bool IsDone { get; init; }

    /// <summary>Runs just before the request is passed to the server, to simulate a concurrent write by another client.</summary>
    public Action? Before { get; init; }

    public int Met { get; private set; }

    /// <summary>Lets this many matching requests pass before the fault applies.</summary>
    public Fault After(int requests)
    {
        _skip = requests;
        return this;
    }

    /// <summary>Applies the fault to this many requests.</summary>
    public Fault Times(int requests)
    {
        _left = requests;
        return this;
    }

    public Fault Always() => Times(int.MaxValue);

    public void Stop() => _left = 0;

    public bool Takes(string request)
    {
        if (_left == 0 || !matches(request) || _skip-- > 0)
        {
            return false;
        }

        _left--;
        Met++;
        return true;
    }
}
