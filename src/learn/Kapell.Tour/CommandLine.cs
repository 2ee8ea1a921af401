using System.Text;
using Kapell.Base;

namespace Kapell.Tour;

/// <summary>Splits a command line into words as a shell would, at blanks outside of quotes.</summary>
internal static class CommandLine
{
    public static IReadOnlyList<string> Split(string line)
    {
        List<string> words = [];
        StringBuilder word = new();
        char quote = '\0';
        bool isWord = false;
        foreach (char c in line)
        {
            if (quote != '\0' && c != quote)
            {
                word.Append(c);
            }
            else if (c is '\'' or '"')
            {
                (quote, isWord) = (quote == '\0' ? c : '\0', true);
            }
            else if (c == ' ')
            {
                End();
            }
            else
            {
                word.Append(c);
                isWord = true;
            }
        }

        End();
        Check.That(quote == '\0', "a quote is open");
        return words;

        void End()
        {
            if (isWord)
            {
                words.Add(word.ToString());
            }

            (isWord, _) = (false, word.Clear());
        }
    }
}
