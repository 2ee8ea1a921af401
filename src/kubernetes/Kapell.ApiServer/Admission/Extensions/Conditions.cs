using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Evaluates the CEL expressions of admission policies and webhooks for one request.</summary>
internal sealed class Conditions
{
    /// <summary>The CEL cost budget that all expressions of one policy share for one request.</summary>
    private const long CostMax = 10_000_000;

    private static readonly Dictionary<string, CelDeclaration> Declared =
        new[] { "object", "oldObject", "request", "authorizer", "namespaceObject", "params", "variables", "jsonpatch" }
        .ToDictionary(n => n, _ => CelDeclaration.Any, StringComparer.Ordinal);

    private readonly Dictionary<string, Func<object?>> _values;
    private long _left = CostMax;

    public Conditions(AdmissionRequest request, KubeObject? ns, JsonNode? parameters, ICelReceiver? authorizer)
    {
        Dictionary<string, object?> made = new(StringComparer.Ordinal);
        Func<object?> Once(string name, Func<object?> make) =>
            () => made.TryGetValue(name, out object? value) ? value : made[name] = make();
        _values = new Dictionary<string, Func<object?>>(StringComparer.Ordinal)
        {
            ["object"] = Once("object", () => JsonValues.Of(request.Object)),
            ["oldObject"] = Once("oldObject", () => JsonValues.Of(request.OldObject)),
            ["request"] = Once("request", () => JsonValues.Of(RequestDocument.Of(request, ""))),
            ["namespaceObject"] = Once("namespaceObject", () => JsonValues.Of(ns?.ToNode())),
            ["params"] = Once("params", () => JsonValues.Of(parameters)), ["authorizer"] = () => authorizer,
            ["jsonpatch"] = static () => new JsonPatchFunctions(),
        };
    }

    /// <summary>Declares a policy's <c>variables</c>. Each is evaluated lazily and may refer to earlier ones.</summary>
    public void Declare(IEnumerable<JsonObject> variables)
    {
        LazyVariables all = new(
            variables.ToDictionary(v => v.Text("name"), v => (Func<object?>)(() => Run(v.Text("expression"))), StringComparer.Ordinal));
        _values["variables"] = () => all;
    }

    /// <exception cref="CelException">The expression does not compile, or its evaluation failed.</exception>
    public async ValueTask<object?> RunAsync(string expression, CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                return Run(expression);
            }
            catch (AnswerPendingException e)
            {
                await e.Answer.WaitAsync(cancellation);
            }
        }
    }

    private object? Run(string expression)
    {
        CelProgram program = CelProgram.Compile(expression, Declared);
        long cost = 0;
        try
        {
            return program.Run(_values, Math.Min(_left, CelProgram.CallCostMax), out cost);
        }
        finally
        {
            _left = Math.Max(0, _left - cost);
        }
    }

    /// <summary>True if all matchConditions hold. An evaluation error is thrown only if no other condition is false.</summary>
    public async ValueTask<bool> AllHoldAsync(JsonObject owner, CancellationToken cancellation)
    {
        CelException? failure = null;
        foreach (JsonObject condition in owner.Items("matchConditions"))
        {
            try
            {
                if (await RunAsync(condition.Text("expression"), cancellation) is not true)
                {
                    return false;
                }
            }
            catch (CelException e)
            {
                failure ??= e;
            }
        }

        return failure is null ? true : throw failure;
    }

    private sealed class LazyVariables(IReadOnlyDictionary<string, Func<object?>> variables) : CelMap
    {
        private readonly Dictionary<string, object?> _known = new(StringComparer.Ordinal);

        public override int Count => variables.Count;

        public override IEnumerable<object> Keys => variables.Keys;

        public override bool TryGet(object key, out object? value)
        {
            value = null;
            if (key is not string name || !variables.TryGetValue(name, out Func<object?>? make))
            {
                return false;
            }

            value = _known.TryGetValue(name, out object? known) ? known : _known[name] = make();
            return true;
        }
    }
}
