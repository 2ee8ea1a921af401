namespace Kapell.Consul.Http;

/// <param name="name">What follows the route in the call's path, such as a key.</param>
internal delegate ValueTask<Reply> Handler(Call call, string name, CancellationToken cancellation);

/// <summary>Finds the handler of a call. A route that ends with a slash takes all paths below it; the longest wins.</summary>
internal sealed class Router
{
    private const int SegmentsMax = 4;

    // The beginnings of Consul's routes that we lack. Clients take a 404 for success without a result, so these get 501.
    private static readonly string[] Missing =
    [
        "acl/", "agent/connect/", "connect/", "operator/", "peering",
    ];

    // The beginnings of the routes that only configure Envoy.
    private static readonly string[] ForEnvoy = ["catalog/gateway-services/", "health/ingress/"];
    private readonly Dictionary<string, List<(string Method, Handler Handler)>> _routes = [];

    /// <param name="route">A method and a path, such as <c>GET kv/</c>.</param>
    public void Add(string route, Handler handler)
    {
        string[] parts = route.Split(' ');
        _routes.TryAdd(parts[1], []);
        _routes[parts[1]].Add((parts[0], handler));
    }

    public void Add(string route, Func<Call, string, Reply> answer) =>
        Add(route, (call, name, _) => new ValueTask<Reply>(answer(call, name)));

    /// <summary>Runs the handler, and turns its refusal into a reply. A path without a route gets 404.</summary>
    public async ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation)
    {
        if (Find(call.Path, out int length) is not { } methods)
        {
            if (ForEnvoy.Any(start => call.Path.StartsWith(start, StringComparison.Ordinal)))
            {
                return Reply.OfText(501, "Kapell's mesh has no gateways, layer-7 rules or xDS API for Envoy");
            }

            return Missing.Any(start => call.Path.StartsWith(start, StringComparison.Ordinal))
                ? Reply.OfText(501, "Kapell does not have this part of Consul's API; docs/consul/agent.md lists what is missing")
                : Reply.NotFound;
        }

        foreach ((string method, Handler handler) in methods)
        {
            try
            {
                if (method == call.Method)
                {
                    return await handler(call, call.Path[length..], cancellation);
                }
            }
            catch (ConsulException e)
            {
                return Reply.OfText(e.Status, e.Message);
            }
        }

        return (call.Method == "OPTIONS" ? Reply.Empty : Reply.OfText(405, $"method {call.Method} not allowed")) with
        {
            Headers = [("Allow", string.Join(',', methods.Select(static m => m.Method).Prepend("OPTIONS")))],
        };
    }

    private List<(string Method, Handler Handler)>? Find(string path, out int length)
    {
        var routes = _routes.GetAlternateLookup<ReadOnlySpan<char>>();
        if (_routes.TryGetValue(path, out List<(string, Handler)>? found))
        {
            length = path.Length;
            return found;
        }

        length = 0;
        for (int end = 0, i = 0; i < SegmentsMax && (end = path.IndexOf('/', end) + 1) > 0; i++)
        {
            (length, found) = routes.TryGetValue(path.AsSpan(0, end), out var below) ? (end, below) : (length, found);
        }

        return found;
    }
}
