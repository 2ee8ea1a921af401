using Kapell.Cel.Syntax;
using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>A parsed and type-checked CEL expression. Immutable; it may be evaluated on several threads at once.</summary>
public sealed class CelProgram
{
    /// <summary>Kubernetes' limit for the cost of one evaluation.</summary>
    public const long CallCostMax = 1_000_000;

    private readonly Expression _expression;
    private readonly StructuralSchema? _schema;

    private CelProgram(string text, Expression expression, string kind, StructuralSchema? schema)
    {
        (Text, Kind) = (text, kind);
        (_expression, _schema) = (expression, schema);
    }

    /// <summary>The expression's source text.</summary>
    public string Text { get; }

    /// <summary>The CEL type of the result (bool, int, double or string); empty if it is not known at compile time.</summary>
    public string Kind { get; }

    /// <summary>The worst-case cost of an evaluation, for the largest values of the first schema among the declared variables.</summary>
    [Obsolete($"Use {nameof(EstimateCost)}.")]
    public double CostEstimate =>
        new CostEstimator((_schema is null ? null : CostType.Of(_schema)) ?? CostType.Unknown).Of(_expression).Cost;

    /// <summary>Parses and type-checks an expression.</summary>
    /// <param name="types">The declared variables and their types.</param>
    /// <exception cref="CelException">The expression is invalid; the message gives the position and the reason.</exception>
    public static CelProgram Compile(string text, IReadOnlyDictionary<string, CelDeclaration> types)
    {
        Expression expression = Parser.Parse(text);
        string kind = Checker.KindOf(new Checker(text, types).Check(expression));
        return new CelProgram(text, expression, kind, types.Values.FirstOrDefault(static t => t.Schema is not null)?.Schema);
    }

    /// <summary>Checks an expression more strictly than <see cref="Compile"/>, which must keep accepting stored ones.</summary>
    /// <returns>The first error with the line that it points at, as cel-go prints it; null if there is none.</returns>
    public static string? FindTypeError(string text, IReadOnlyDictionary<string, CelDeclaration> types)
    {
        try
        {
            new Checker(text, types) { IsStrict = true }.Check(Parser.Parse(text));
            return null;
        }
        catch (CelException e)
        {
            return e.Message + e.Excerpt;
        }
    }

    /// <summary>Returns the worst-case cost of an evaluation, for the largest values that the scope's schema allows.</summary>
    public ulong EstimateCost(CostScope scope) => new CostEstimator(scope.Type).Of(_expression).Cost;

    /// <summary>Evaluates the expression and reports the actual cost.</summary>
    /// <param name="variables">The variables' values by name. Each function is called lazily, when its variable is needed.</param>
    /// <param name="costMax">The cost limit, above which the evaluation fails.</param>
    /// <exception cref="CelException">The evaluation failed or exceeded the cost limit.</exception>
    public object? Run(IReadOnlyDictionary<string, Func<object?>> variables, long costMax, out long cost)
    {
        Evaluation run = new(variables, costMax);
        try
        {
            return run.Run(_expression);
        }
        finally
        {
            cost = run.Cost;
        }
    }
}
