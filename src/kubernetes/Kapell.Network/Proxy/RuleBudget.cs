namespace Kapell.Network.Proxy;

/// <summary>Limits the work for one object, whose lists could otherwise multiply into more rules than a node can hold.</summary>
/// <param name="refusal">The limit and the next step, for the object's event.</param>
internal sealed class RuleBudget(long limit, string refusal)
{
    private long _spent;

    /// <exception cref="RulesRefusedException">The limit is exceeded.</exception>
    public void Spend(long cost)
    {
        _spent += cost;
        if (_spent > limit)
        {
            throw new RulesRefusedException(refusal);
        }
    }
}

/// <summary>One Service or NetworkPolicy cannot be translated into rules. The message is for its owner.</summary>
internal sealed class RulesRefusedException(string message) : Exception(message);
