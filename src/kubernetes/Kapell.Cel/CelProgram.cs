using Kapell.Base;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>A parsed and type-checked CEL expression. Immutable; it may be evaluated on several threads at once.</summary>
public sealed class CelProgram
{
    /// <summary>Kubernetes' limit for the cost of one evaluation.</summary>
    public const long CallCostMax = 1_000_000;

    private readonly Expression _expression;
    private readonly CelEnvironment _environment;

    internal CelProgram(string text, Expression expression, Diagnostics diagnostics, CelEnvironment environment)
    {
        (Text, Diagnostics) = (text, diagnostics);
        (_expression, _environment) = (expression, environment);
    }

    /// <summary>The expression's source text.</summary>
    public string Text { get; }

    /// <summary>The CEL type of the result (bool, int, double or string); empty if it is not known at compile time.</summary>
    public string Kind => Type.Kind is TypeKind.Bool or TypeKind.Int or TypeKind.Double or TypeKind.String ? Type.ToString() : "";

    /// <summary>The worst-case cost of an evaluation, for the largest values of the first schema among the declared variables.</summary>
    [Obsolete($"Use {nameof(EstimateCost)}.")]
    public double CostEstimate =>
        EstimateCost(new CostScope(_environment.Variables.Values.FirstOrDefault(static t => t != StaticType.Dyn, StaticType.Dyn)));

    internal StaticType Type => _expression.Type;

    internal Diagnostics Diagnostics { get; }

    /// <summary>Parses and type-checks an expression. Unlike Kubernetes, it accepts all that can run: <c>1 == 1.0</c>.</summary>
    /// <param name="types">The declared variables and their types.</param>
    /// <exception cref="CelException">The expression is invalid; the message gives the position and the reason.</exception>
    public static CelProgram Compile(string text, IReadOnlyDictionary<string, CelDeclaration> types)
    {
        CelProgram program = Declare(types).CompileStored(text);
        if (program.Diagnostics.FirstError is { } error)
        {
            throw error;
        }

        return program;
    }

    /// <summary>Checks an expression as strictly as Kubernetes checks a new one.</summary>
    /// <returns>The first error with the line that it points at, as cel-go prints it; null if there is none.</returns>
    public static string? FindTypeError(string text, IReadOnlyDictionary<string, CelDeclaration> types) => Declare(types).FindFault(text);

    /// <summary>Returns the worst-case cost of an evaluation, for the largest values that the scope's schema allows.</summary>
    public ulong EstimateCost(CostScope scope) => new CostEstimator(scope.Type, _environment.Dialect).Of(_expression).Cost;

    /// <summary>Evaluates the expression and reports the actual cost.</summary>
    /// <param name="variables">The variables' values by name. Each function is called lazily, when its variable is needed.</param>
    /// <param name="costMax">The cost limit, above which the evaluation fails.</param>
    /// <exception cref="CelException">The evaluation failed or exceeded the cost limit.</exception>
    public object? Run(IReadOnlyDictionary<string, Func<object?>> variables, long costMax, out long cost)
    {
        Budget budget = new(costMax);
        try
        {
            return Run(variables, budget) switch
            {
                CelQuantity quantity => quantity.Value,
                CelDuration duration => duration.Truncated,
                CelTimestamp time => time.Truncated,
                GoUrl url when Uri.TryCreate(url.ToString(), UriKind.RelativeOrAbsolute, out Uri? uri) => uri,
                var value => value,
            };
        }
        finally
        {
            cost = budget.Cost;
        }
    }

    internal object? Run(IReadOnlyDictionary<string, Func<object?>> variables, Budget budget) =>
        new Evaluation(variables, budget, isLenient: Diagnostics.First is not null).Run(_expression, null);

    internal bool Uses(string variable) => Uses(_expression, variable);

    private static bool Uses(Expression node, string variable) => node.Global == variable || node.Children.Any(c => Uses(c, variable));

    private static CelEnvironment Declare(IReadOnlyDictionary<string, CelDeclaration> declarations)
    {
        // Variables with one schema share one type, so that they can be compared.
        Dictionary<CelDeclaration, StaticType> types = declarations.Values.Distinct()
            .ToDictionary(static d => d, static d => (d.Schema is null ? null : SchemaTypes.Of(d.Schema)) ?? StaticType.Dyn);
        return new CelEnvironment(declarations.ToDictionary(static d => d.Key, d => types[d.Value], StringComparer.Ordinal));
    }
}
