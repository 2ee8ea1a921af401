using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>Declares the CEL variables of one admission policy or webhook.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/cel/compile.go, composition.go</remarks>
internal sealed class PolicyEnvironment
{
    private static readonly StaticType Texts = StaticType.Parse("list(string)");
    private static readonly StaticType Labels = StaticType.Parse("map(string, string)");
    private static readonly StaticType Time = StaticType.Parse("timestamp");
    private static readonly StaticType KindName = Declared("GroupVersionKind", "group version kind");
    private static readonly StaticType ResourceName = Declared("GroupVersionResource", "group version resource");

    private static readonly StaticType Request = Declared("AdmissionRequest", "subResource requestSubResource name namespace operation",
        ("kind", KindName), ("requestKind", KindName), ("resource", ResourceName), ("requestResource", ResourceName),
        ("userInfo", Declared("UserInfo", "username uid", ("groups", Texts), ("extra", StaticType.MapOf(StaticType.String, Texts)))),
        ("dryRun", StaticType.Bool), ("options", StaticType.Dyn));

    private static readonly StaticType Namespace = Declared("Namespace", "",
        ("metadata", Declared("NamespaceMetadata", "name generateName namespace UID resourceVersion",
            ("labels", Labels), ("annotations", Labels), ("finalizers", Texts), ("creationTimestamp", Time), ("deletionTimestamp", Time),
            ("generation", StaticType.Int), ("deletionGracePeriodSeconds", StaticType.Int))),
        ("spec", Declared("NamespaceSpec", "", ("finalizers", Texts))),
        ("status", Declared("NamespaceStatus", "phase",
            ("conditions", StaticType.ListOf(
                Declared("NamespaceCondition", "status type message reason", ("lastTransitionTime", Time)))))));

    private readonly Dictionary<string, StaticType> _variables = new(StringComparer.Ordinal);

    /// <param name="subject">The type of <c>object</c> and <c>oldObject</c>.</param>
    /// <param name="parameters">The type of <c>params</c>; null if there are none.</param>
    public PolicyEnvironment(StaticType subject, StaticType? parameters, Dialect dialect = Dialect.Base)
    {
        Dictionary<string, StaticType> all = new(StringComparer.Ordinal)
        {
            ["object"] = subject,
            ["oldObject"] = subject,
            ["request"] = Request,
            ["namespaceObject"] = Namespace,
            ["variables"] = new(TypeKind.Object) { Name = "kubernetes.variables", Fields = _variables },
        };
        if (parameters is not null)
        {
            all["params"] = parameters;
        }

        Messages = new CelEnvironment(all.ToDictionary());
        all["authorizer"] = StaticType.Parse("Authorizer");
        all["authorizer.requestResource"] = StaticType.Parse("ResourceCheck");
        Expressions = new CelEnvironment(all, dialect);
    }

    public CelEnvironment Expressions { get; }

    /// <summary>The environment of a messageExpression, which cannot ask the authorizer.</summary>
    public CelEnvironment Messages { get; }

    /// <summary>Returns an environment in which every stored expression of a policy's spec, or of a webhook, can run.</summary>
    public static CelEnvironment OfStored(JsonObject? owner) =>
        new PolicyEnvironment(StaticType.Dyn, StaticType.Dyn, Dialect.Mutation).DeclareAll(owner).Expressions;

    public PolicyEnvironment DeclareAll(JsonObject? spec)
    {
        foreach (JsonObject variable in spec.Items("variables"))
        {
            Declare(variable);
        }

        return this;
    }

    /// <summary>Adds one of a policy's variables, for the expressions after it. One that does not compile has the type dyn.</summary>
    public void Declare(JsonObject variable) => _variables[variable.Text("name")] =
        Expressions.TryCompileStored(variable.Text("expression")) is { Diagnostics.First: null } program
            ? Exported(program.Type) : StaticType.Dyn;

    // A variable keeps its type only as far as that consists of CEL's scalars, lists and maps.
    private static StaticType Exported(StaticType type) =>
        type.Kind > TypeKind.Map ? StaticType.Dyn : new StaticType(type.Kind, Array.ConvertAll(type.Parameters, Exported));

    /// <param name="strings">The names of the fields of type string.</param>
    private static StaticType Declared(string name, string strings, params (string, StaticType)[] others) => new(TypeKind.Object)
    {
        Name = "kubernetes." + name,
        Fields = strings.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(static f => (f, StaticType.String)).Concat(others)
            .ToDictionary(),
        HasHiddenFields = true,
    };
}
