namespace Kapell.Cel.Syntax;

/// <summary>The local variables that macros have bound, innermost first.</summary>
internal sealed record Scope<T>(string Variable, T Value, Scope<T>? Outer)
{
    public Scope<T>? Find(string variable) => variable == Variable ? this : Outer?.Find(variable);

    /// <summary>Binds a loop's variables. A single variable is a list's item, but a map's key.</summary>
    public static Scope<T> Of(Loop loop, bool isList, T key, T value, Scope<T>? outer) => loop.Second is null
        ? new(loop.First, isList ? value : key, outer)
        : new(loop.Second, value, new(loop.First, key, outer));
}
