using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Evaluates the CEL expressions of admission policies and webhooks for one request.</summary>
internal sealed class Conditions
{
    /// <summary>The CEL cost budget that all expressions of one policy share for one request.</summary>
    private const long CostMax = 10_000_000;
    private const long MatchCostMax = 2_500_000;
    private const int VariableDepthMax = 250;

    // The compiled expressions live as long as the stored version of their policy or webhook.
    private static readonly ConditionalWeakTable<JsonObject, Programs> Compiled = [];

    private readonly JsonObject _owner;
    private readonly Dictionary<string, Func<object?>> _values;
    private long _left = CostMax;
    private bool _isMatching;

    /// <param name="owner">A policy's spec or a webhook. Each of its <c>variables</c> is evaluated at its first use.</param>
    /// <param name="access">Null for audit annotations, in which <c>authorizer</c> compiles but has no value.</param>
    public Conditions(JsonObject owner, AdmissionRequest request, KubeObject? ns, JsonNode? parameters, IAuthorizer? access)
    {
        _owner = owner;
        CelAuthorizer? authorizer = access is null ? null : CelAuthorizer.For(access, request.User);
        CelAuthorizer Authorizer() => authorizer ?? throw new CelException("no such attribute(s): authorizer");
        Dictionary<string, object?> made = new(StringComparer.Ordinal);
        Func<object?> Once(string name, Func<object?> make) =>
            () => made.TryGetValue(name, out object? value) ? value : made[name] = make();
        Func<object?> space = Once("namespaceObject", () => JsonValues.Of(ns?.ToNode()));
        _values = new Dictionary<string, Func<object?>>(StringComparer.Ordinal)
        {
            ["object"] = Once("object", () => JsonValues.Of(AsStored(request.Object, request))),
            ["oldObject"] = Once("oldObject", () => JsonValues.Of(AsStored(request.OldObject, request))),
            ["request"] = Once("request", () => JsonValues.Of(RequestDocument.Of(request, ""))),
            ["namespaceObject"] = () => _isMatching ? null : space(), // as upstream
            ["params"] = Once("params", () => JsonValues.Of(parameters)), ["authorizer"] = Authorizer,
            ["authorizer.requestResource"] = () => Authorizer().About(request),
            ["variables"] = Once("variables", () => new LazyVariables(this)),
        };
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

    /// <summary>Adds the nulls of a stored object, so that an unchanged field is equal in <c>object</c> and <c>oldObject</c>.</summary>
    private static JsonObject? AsStored(JsonObject? value, AdmissionRequest request)
    {
        if (value is null || request.Definition.Custom is not null || value.Text("kind") != request.Definition.Kind
            || BuiltinSchemas.Set.Find(request.Definition.SchemaName) is not { } schema)
        {
            return value;
        }

        JsonObject copy = value.DeepClone().AsObject();
        IndexedObject.Edit(copy, schema.OpenValue, static indexed => NullFields.Add(indexed.Root));
        return copy;
    }

    private object? Run(string expression)
    {
        Budget budget = new(Math.Clamp(_left, 0, CelProgram.CallCostMax));
        object? value;
        try
        {
            // A run that waits for the authorizer is repeated, so only a finished or failed one is charged.
            value = Compiled.GetValue(_owner, static owner => new Programs(owner)).Of(expression).Run(_values, budget);
        }
        catch (CelException)
        {
            Charge(budget);
            throw;
        }

        Charge(budget);
        return value;
    }

    private void Charge(Budget budget)
    {
        _left = Math.Max(-1, _left - budget.Cost);
        if (_left < 0)
        {
            throw new CelException("validation failed due to running out of cost budget, no further validation rules will be run");
        }
    }

    /// <summary>True if all matchConditions hold. An evaluation error is thrown only if no other condition is false.</summary>
    public async ValueTask<bool> AllHoldAsync(CancellationToken cancellation)
    {
        CelException? failure = null;
        (_left, _isMatching) = (MatchCostMax, true);
        foreach (JsonObject condition in _owner.Items("matchConditions"))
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

        (_left, _isMatching) = (CostMax, false);
        return failure is null ? true : throw failure;
    }

    private sealed class Programs(JsonObject owner)
    {
        private readonly CelEnvironment _environment = PolicyEnvironment.OfStored(owner);
        private readonly ConcurrentDictionary<string, CelProgram> _byText = new(StringComparer.Ordinal);

        public CelProgram Of(string expression) => _byText.GetOrAdd(expression, _environment.CompileStored);
    }

    private sealed class LazyVariables(Conditions conditions) : CelMap
    {
        private readonly ILookup<string, string> _expressions =
            conditions._owner.Items("variables")
                .ToLookup(static v => v.Text("name"), static v => v.Text("expression"), StringComparer.Ordinal);

        private readonly Dictionary<string, (object? Value, string? Failure)> _known = new(StringComparer.Ordinal);
        private int _depth;

        public override int Count => _expressions.Count;

        public override IEnumerable<object> Keys => _expressions.Select(static named => named.Key);

        public override bool TryGet(object key, out object? value)
        {
            value = null;
            if (key is not string name || !_expressions.Contains(name))
            {
                return false;
            }

            (value, string? failure) = _known.TryGetValue(name, out (object?, string?) known) ? known : _known[name] = Evaluate(name);
            if (failure is not null)
            {
                throw new CelException($"composited variable \"{name}\" fails to evaluate: {failure}");
            }

            return true;
        }

        private (object? Value, string? Failure) Evaluate(string name)
        {
            try
            {
                // A variable can reach itself through dyn(variables). The last one of a name wins.
                return ++_depth > VariableDepthMax ? (null, $"variables are nested more than {VariableDepthMax} deep")
                    : (conditions.Run(_expressions[name].Last()), null);
            }
            catch (CelException e)
            {
                return (null, e.Message);
            }
            finally
            {
                _depth--;
            }
        }
    }
}
